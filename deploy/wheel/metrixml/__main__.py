"""`python -m metrixml` is the command `metrix`, for environments that are not on the PATH."""

from ._programs import metrix

if __name__ == "__main__":
    metrix()
