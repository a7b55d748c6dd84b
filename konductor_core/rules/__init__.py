"""The rules of the controller and of local runs. Pure: no Redis, no API and no clock."""
