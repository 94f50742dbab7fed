DOCUMENTATION = """
name: with_configs
short_description: Set configs in the text of a Java properties file
description: Appends the given configs to the text, and removes the lines that they replace. A list becomes a comma-separated value.
author: The Millrace authors
positional: _input, configs
options:
  _input: {description: The text of the file., type: str, required: true}
  configs: {description: The values by name., type: dict, required: true}
"""


def format_value(value):
    if value is None:
        return ""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, (list, tuple)):
        return ",".join(map(format_value, value))
    return str(value).replace("\\", "\\\\").replace("\r", "\\r").replace("\n", "\\n")


def with_configs(text, configs):
    kept = [line for line in text.splitlines() if line.split("=")[0] not in configs]
    added = ["%s=%s" % (name, format_value(configs[name])) for name in sorted(configs)]
    return "\n".join(kept + ["", "# From the inventory."] + added) + "\n"


class FilterModule:
    def filters(self):
        return {"with_configs": with_configs}
