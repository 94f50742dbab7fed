"""The paths and ports of a node, and the format of its config file."""
import re

CONFIG = "/etc/millrace/millrace.properties"
PROGRAM = "/usr/bin/millrace"
HOME = "/var/lib/millrace"
# `millrace security` gives every node this port for clients with a password.
CLIENT_PORT = 9092


def join_host_port(address, port):
    return ("[%s]:%d" if ":" in address else "%s:%d") % (address, port)


def read(path):
    """Returns the text of a file, or "" if the file does not exist."""
    try:
        with open(path, encoding="utf-8", errors="surrogateescape") as file:
            return file.read()
    except FileNotFoundError:
        return ""


def parse(text):
    """Returns the configs in a Java properties file. Escapes stay as they are, so two spellings of one value count as different."""
    joined = re.sub(r"\\\r?\n[ \t]*", "", re.sub(r"(?m)^[ \t]*[#!].*$", "", text))
    return {key: value.strip() for key, value in re.findall(r"(?m)^[ \t]*([^\s=:]+)[ \t]*[=:]?(.*)$", joined)}
