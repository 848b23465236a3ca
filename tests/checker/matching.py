# SPDX-License-Identifier: MIT
"""Places as many items as possible in bins of limited capacity.  The checker
uses it to assign missing messages to the rows of outbox_lost."""


class Matching:
    """Assigns items to bins.  A placed item stays placed, but may move to
    another bin to make room."""

    def __init__(self, capacities):
        self.capacities = capacities
        # contents[bin] maps each item in that bin to the list of all bins that
        # the item may go in. The list is needed to move the item later.
        self.contents = {name: {} for name in capacities}
        self.placed = set()
        self._closed = set()  # full bins from which no item can move

    def free(self, name):
        return self.capacities[name] - len(self.contents[name])

    def add(self, item, bins):
        visited = set(self._closed)
        if self._place(item, bins, visited):
            self.placed.add(item)
        else:
            self._closed = visited

    def _place(self, item, bins, visited):
        name = next((name for name in bins if self.free(name) > 0), None) \
            or next((name for name in bins if self._vacate(name, visited)),
                    None)
        if name is not None:
            self.contents[name][item] = bins
        return name is not None

    def _vacate(self, name, visited):
        if name in visited:
            return False
        visited.add(name)
        for item, bins in self.contents[name].items():
            if self._place(item, bins, visited):
                del self.contents[name][item]
                return True
        return False
