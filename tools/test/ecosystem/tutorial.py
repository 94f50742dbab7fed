"""Runs the commands of a tutorial in one bash, and changes nothing but the ports.

    tutorial.py PAGE MILLRACE DIR FREE_ADDRESS...

A block that is followed by its output is repeated until it prints exactly that. Any other block runs once, and must succeed.
"""
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

sys.path.append(str(Path(__file__).parent.parent / "packages/guides"))
from pages import BLOCK, ROOT, read

PRELUDE = """
set -e -o pipefail
trap 'echo "failed: $BASH_COMMAND"' ERR
expect() {
    local got deadline=$((SECONDS + 240))
    until got=$(eval "$1" 2>check.err) && [ "$got" = "$2" ]; do
        if ((SECONDS > deadline)); then
            printf '%sprinted\\n%s\\nand the tutorial has\\n%s\\n' "$1" "$got" "$2"
            cat check.err
            exit 1
        fi
        sleep 1
    done
    echo "$got"
}
"""


def script(text):
    blocks = BLOCK.findall(text)
    assert any(kind == "text" for kind, _ in blocks), "the page shows no output"
    steps = [PRELUDE]
    for (kind, body), (next_kind, output) in zip(blocks, blocks[1:] + [("", "")]):
        if kind == "sh":
            steps.append(shlex.join(["expect", body, output.rstrip()]) if next_kind == "text" else body)
    return "\n".join(steps)


def main(page, binary, directory, *free):
    addresses = defaultdict(list(free).pop)

    def with_free_ports(text):
        return re.sub(r"127\.0\.0\.1:\d+", lambda match: addresses[match[0]], text)

    def copy(source, target):
        shutil.copy(source, target)
        Path(target).write_text(with_free_ports(Path(source).read_text("latin-1")), "latin-1")

    os.chdir(directory)
    shutil.copytree(ROOT / "docs/examples", "docs/examples", copy_function=copy, ignore=shutil.ignore_patterns("queues", "testcontainers"))
    os.symlink(ROOT / "tools", "tools")
    os.mkdir("bin")
    os.symlink(binary, "bin/millrace")
    Path("page.sh").write_text(script(with_free_ports(read(page))))
    os.environ.update(TMPDIR=os.getcwd(), JDK_JAVA_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx1g")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shell = subprocess.Popen(["bash", "page.sh"], stdin=subprocess.DEVNULL, start_new_session=True)
    try:
        return shell.wait(timeout=20 * 60)
    finally:
        try:
            os.killpg(shell.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # the page has ended all its jobs


sys.exit(main(*sys.argv[1:]))
