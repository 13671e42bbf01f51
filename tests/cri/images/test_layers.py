import pytest

from kube.cri.images import layers
from kube.cri.images.documents import ImageError


async def test_other_systems_learn_that_layers_need_linux(tmp_path, monkeypatch):
    monkeypatch.setattr(layers, "_HAS_NAMESPACES", False)
    with pytest.raises(ImageError, match="needs Linux"):
        await layers.delete_directories([tmp_path / "layer"])
