"""Finds or builds the Debian package that a test installs."""
import argparse
import pathlib

from common import run


def add_package_options(parser: argparse.ArgumentParser) -> None:
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--build", help="the build directory")
    source.add_argument("--package", help="a package that is made already")


def package_of(options: argparse.Namespace, work: pathlib.Path) -> pathlib.Path:
    """Returns the path of the package given by --package. Without that option, it runs cpack on the build directory
    given by --build, and writes the package to the empty folder `work`."""
    if options.package:
        return pathlib.Path(options.package)
    run("cpack", "--config", pathlib.Path(options.build, "CPackConfig.cmake").resolve(), "-B", work, umask=0o077)
    (package,) = work.glob("azimuth_*.deb")
    return package
