"""The commands of the operating guides, and which of them have run."""
import re
from fnmatch import fnmatchcase
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
# A page with a heading counts only in that section.
PAGES = ["docs/first-cluster.md#Run it securely on three machines", "OPERATIONS.md"] + [
    f"docs/{name}.md"
    for name in "cluster growing security production-checklist profiling benchmarking sizing quotas bare-metal ansible".split()]
# Code within a sentence is a command if it is a program's name with arguments. Other code of several words, such as a message,
# begins with a word that is not here.
INLINE = re.compile(r"(\w+=\S+ )*(dmesg$|(sudo|(bin/|\./)?millrace|\w+ctl|make|go|ssh|date|curl|perf|cat|echo|mount|mkfs\S*|ls\w*|rm) )")
BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.M | re.S)

ran = set()


def read(page):
    path, _, heading = page.partition("#")
    text = (ROOT / path).read_text()
    return text.split(f"## {heading}\n")[1].split("\n## ")[0] if heading else text


def lines_of_blocks(text, language):
    blocks = [re.sub(r" *\\\n *", " ", body) for kind, body in BLOCK.findall(text) if kind == language]
    return [[line.strip() for line in body.splitlines() if line.strip()] for body in blocks]


def commands_in(text):
    lines = [re.sub(r"(^| +)# .*", "", line) for block in lines_of_blocks(text, "sh") for line in block]
    spans = [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", BLOCK.sub("", text))]
    return [line for line in lines if line] + [span for span in spans if INLINE.match(span)]


def commands(pattern):
    """Returns the commands that match a shell pattern, in the order of the pages."""
    found = [command for page in PAGES for command in commands_in(read(page)) if fnmatchcase(command, pattern)]
    assert found, f"no page has the command: {pattern}"
    return list(dict.fromkeys(found))


def properties(page, key):
    """Returns the first block of configs that sets key."""
    blocks = ["\n".join(block) + "\n" for block in lines_of_blocks(read(page), "properties")]
    return next(block for block in blocks if f"{key}=" in block)


def check_coverage():
    """Fails unless every command has either run, or has a reason in not-run.txt."""
    listed = set()
    for paragraph in (Path(__file__).parent / "not-run.txt").read_text().strip().split("\n\n"):
        reason, *patterns = paragraph.splitlines()
        assert reason.startswith("# "), f"not-run.txt gives no reason for: {reason}"
        listed.update(command for pattern in patterns for command in commands(pattern))
    assert not listed & ran, f"not-run.txt lists commands that have run: {listed & ran}"
    missing = [command for command in commands("*") if command not in ran | listed]
    assert not missing, "neither run nor in not-run.txt:\n" + "\n".join(missing)
    print(f"ok: {len(ran)} commands of the guides have run, and {len(listed)} are in not-run.txt")
