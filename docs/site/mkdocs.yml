# SPDX-License-Identifier: MIT
# docs/site/build adds the menu and the paths of the sources.
# The paths here are relative to build/site-work.
site_name: Postbag
docs_dir: pages
site_dir: ../site
use_directory_urls: false  # file:// does not open a folder's index.html
theme:
  name: material
  font: false  # the default fonts come from another host
extra_css: [manual.css]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # These anchors are the same as GitHub's.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
plugins:
  search: {}
  mkdocstrings:
    handlers:
      python:
        options:
          docstring_section_style: list
          filters: ["!^_"]
          members_order: source
          merge_init_into_class: true
          separate_signature: true
          show_if_no_docstring: true
          show_root_heading: true
          show_signature_annotations: true
          show_source: false
