#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Print the bill of materials of our Debian packages, as SPDX 2.3 in JSON.

    sbom.py DEB ...

All is read from the packages themselves: each file with its checksums, and
what each package depends on.  Nothing of a dependency is inside, so it has no
version here: that is the device's.  SOURCE_DATE_EPOCH sets the date.
"""
import email
import hashlib
import io
import json
import os
import subprocess
import sys
import tarfile
import time
import urllib.parse
import uuid

DOCUMENT = "SPDXRef-DOCUMENT"
AUTHORS = "Organization: Postbag authors"
LICENCE = "MIT"


def dpkg_deb(option, path):
    done = subprocess.run(["dpkg-deb", option, path], stdout=subprocess.PIPE,
                          check=False)
    if done.returncode != 0:
        sys.exit(f"sbom.py: {path} cannot be read as a Debian package")
    return done.stdout


def checksums(data):
    """SHA-1 first, on which SPDX insists."""
    return [{"algorithm": name.upper(),
             "checksumValue": hashlib.new(name, data).hexdigest()}
            for name in ("sha1", "sha256")]


def package_id(name):
    return "SPDXRef-Package-" + name.replace("+", "-plus")


def purl(text):
    return [{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl",
             "referenceLocator": f"pkg:deb/{text}"}]


def relation(one, kind, other):
    return {"spdxElementId": one, "relationshipType": kind,
            "relatedSpdxElement": other}


def files_of(path, owner):
    archive = io.BytesIO(dpkg_deb("--fsys-tarfile", path))
    with tarfile.open(fileobj=archive) as tar:
        return [{"SPDXID": f"{owner}-File-{number}", "fileName": member.name,
                 "checksums": checksums(tar.extractfile(member).read()),
                 "licenseConcluded": LICENCE}
                for number, member in enumerate(tar)
                if member.isfile() or member.islnk()]


def our_package(path, fields, files):
    with open(path, "rb") as file:
        data = file.read()
    name, version = fields["Package"], fields["Version"]
    sums = sorted(file["checksums"][0]["checksumValue"] for file in files)
    code = hashlib.sha1("".join(sums).encode()).hexdigest()
    return {
        "SPDXID": package_id(name), "name": name, "versionInfo": version,
        "packageFileName": os.path.basename(path), "supplier": AUTHORS,
        "downloadLocation": "NOASSERTION", "checksums": checksums(data),
        "packageVerificationCode": {"packageVerificationCodeValue": code},
        "licenseDeclared": LICENCE, "licenseConcluded": LICENCE,
        "externalRefs": purl(f"postbag/{name}@{urllib.parse.quote(version)}"
                             f"?arch={fields['Architecture']}")}


def debians_package(name):
    return {"SPDXID": package_id(name), "name": name, "filesAnalyzed": False,
            "supplier": "Organization: Debian",
            "downloadLocation": "NOASSERTION",
            "externalRefs": purl(f"debian/{name}")}


def contents(paths):
    ours, needed, files, relations = {}, set(), [], []
    for path in paths:
        fields = email.message_from_bytes(dpkg_deb("--field", path))
        owner = package_id(fields["Package"])
        own = files_of(path, owner)
        ours[fields["Package"]] = our_package(path, fields, own)
        files += own
        relations.append(relation(DOCUMENT, "DESCRIBES", owner))
        relations += [relation(owner, "CONTAINS", f["SPDXID"]) for f in own]
        for demand in filter(None, fields.get("Depends", "").split(", ")):
            name = demand.split()[0].removesuffix(":any")
            needed.add(name)
            relations.append(relation(owner, "DEPENDS_ON", package_id(name))
                             | {"comment": demand})
    theirs = map(debians_package, sorted(needed - set(ours)))
    return {"packages": [*ours.values(), *theirs], "files": files,
            "relationships": relations}


def document(paths):
    body = contents(sorted(paths, key=os.path.basename))
    date = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH", time.time())))
    body = {"creationInfo": {
        "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", date),
        "creators": [AUTHORS]}} | body
    # Unique, as SPDX demands, and yet the same for the same packages.
    namespace = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(body)).urn
    return {"spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0",
            "SPDXID": DOCUMENT, "documentNamespace": namespace,
            "name": f"postbag-{body['packages'][0]['versionInfo']}"} | body


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    print(json.dumps(document(sys.argv[1:]), indent=1))
