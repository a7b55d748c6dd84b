"""The views: functions that compute the variables of a template from the state of a namespace. They do no I/O."""
