"""A user's preferences for kubectl, which it reads since 1.34."""

import json

from koncli.cluster.kuberc import BUILT_IN_DEFAULTS

USUAL = {"apply": {"server-side": "true"}, "delete": {"interactive": "true"}, "get": {"output": "wide"}}
"""The default options, by command, that Kubernetes' manual suggests or shows."""


def home_with(folder, defaults):
    """Write `.kube/kuberc` with these default options into a folder, and return the folder as a value for `HOME`."""
    commands = [
        {"command": command, "options": [{"name": name, "default": value} for name, value in options.items()]}
        for command, options in defaults.items()
    ]
    preferences = {"apiVersion": "kubectl.config.k8s.io/v1beta1", "kind": "Preference", "defaults": commands}
    (folder / ".kube").mkdir(parents=True, exist_ok=True)
    (folder / ".kube/kuberc").write_text(json.dumps(preferences))
    return str(folder)


def without_built_in_defaults(call):
    """Return a recorded call of kubectl without the options that override the preferences. Fail if it lacks them."""
    for command, options in BUILT_IN_DEFAULTS.items():
        if f" {command} " in call:
            explicit = f" {command} {' '.join(options)} "
            assert explicit in call, f"this call depends on the user's kuberc: {call}"
            return call.replace(explicit, f" {command} ")
    return call
