"""The hook for PyInstaller."""

import runpy
import tomllib
from pathlib import Path
from pkgutil import resolve_name


def test_the_entry_point_leads_to_a_hook_with_lazy_modules_and_tables():
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text(encoding="utf-8"))[
        "project"
    ]
    (folder,) = resolve_name(project["entry-points"]["pyinstaller40"]["hook-dirs"])()
    hook = runpy.run_path(str(Path(folder, "hook-kube.py")))
    assert {"kube.cluster.manifests", "kube.actors"} <= set(hook["hiddenimports"])
    assert ("fields.tsv", Path("kube/api/types")) in {
        (Path(file).name, Path(to)) for file, to in hook["datas"]
    }
