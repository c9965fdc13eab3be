"""MkDocs hooks that make a site of the repository's Markdown, which stays the only source.

The site has README.md and everything that its links lead to, at the same paths as in the repository.
A link to a text file that is no page leads to a page that shows the file, and one to a directory to a
list of its files. The navigation is the index of the manual.
"""

import re
from pathlib import Path

from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
IMAGES = {".png", ".svg"}
# Code is matched first, so that a link inside it is left alone.
CODE_OR_LINK = re.compile(r"(?ms)^ *```.*?\n *```$|`[^`]*`|\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)")
UNSEARCHED = "---\nsearch: {exclude: true}\n---\n"


def on_config(config):
    index = (ROOT / "docs/README.md").read_text()
    config.nav = [{"Overview": "README.md"}, {"The manual": "docs/README.md"}]
    for section in index.split("\n## ")[1:]:
        links = re.findall(r"(?m)^- \[(.+?)\]\((.+?)\)", section)
        if links:
            config.nav.append({section.partition("\n")[0]: [{title: name(ROOT / "docs" / to)} for title, to in links]})


def on_files(files, config):
    queue = [ROOT / "README.md"]
    for path in queue:  # it grows as links are found
        content = path.read_bytes() if path.suffix in IMAGES else with_links(path, queue)
        files.append(File.generated(config, name(path) + suffix(path), content=content))


def name(path):
    return path.resolve().relative_to(ROOT).as_posix()


def suffix(path):
    """Returns what the name of a file lacks to be the name of its page."""
    return "" if path.suffix in IMAGES | {".md"} else ".md"


def markdown(path):
    if path.suffix == ".md":
        return path.read_text()
    if path.is_dir():
        shown = sorted(p.name for p in path.iterdir() if not p.name.startswith("."))
        body = "".join(f"- [{file}]({path.name}/{file})\n" for file in shown)
    else:
        body = f"````{path.suffix[1:]}\n{path.read_text()}\n````\n"
    return f"{UNSEARCHED}# {name(path)}\n\n{body}"


def with_links(path, queue):
    """Returns the page of a file with its links leading to pages, and adds their files to the queue."""

    def follow(found):
        if not found["path"]:
            return found[0]
        target = (path.parent / found["path"]).resolve()
        if target not in queue:
            queue.append(target)
        return f"]({found['path'].rstrip('/')}{suffix(target)}{found['anchor'] or ''})"

    text = markdown(path)
    return CODE_OR_LINK.sub(follow, text) if path.suffix == ".md" or path.is_dir() else text
