"""Loads the package in `python/`, so that the example runs without `pip install`. See docs/reference/http-api.md#python."""

import importlib.machinery
import importlib.util
import sys
from pathlib import Path

_here = Path(__file__).resolve().parent
_places = [
    *(parent / "python" for parent in _here.parents[1:2]),  # a checkout, or the npm package
    *(folder / "node_modules/skein/python" for folder in [_here, *_here.parents]),  # a copy of this file in a project
    *sys.path,  # an installed package, which this file hides
]
for _place in _places:
    _spec = importlib.machinery.PathFinder.find_spec("skein", [str(_place)])
    if _spec is not None and _spec.loader is not None and _spec.submodule_search_locations:
        sys.modules["skein"] = importlib.util.module_from_spec(_spec)
        _spec.loader.exec_module(sys.modules["skein"])
        break
else:
    raise ImportError("Skein's Python package was not found: run `pip install ./python` in a checkout of Skein")
