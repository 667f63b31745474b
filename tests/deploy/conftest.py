"""Fixtures of scripts/check-containers."""

from collections.abc import Iterator

import pytest
from containers import make_bridge
from control_plane import ControlPlane


@pytest.fixture(scope="session")
def bridge() -> None:
    make_bridge()


@pytest.fixture(scope="session")
def api(bridge: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    control_plane = ControlPlane(tmp_path_factory.mktemp("control-plane"))
    try:
        control_plane.start()
        yield control_plane
    finally:
        control_plane.stop()
