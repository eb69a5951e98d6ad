"""`import lib` lets a test import the modules of this folder and of tests/lib by their names."""
import sys

sys.path[:0] = [__path__[0], f"{__path__[0]}/../../lib"]
