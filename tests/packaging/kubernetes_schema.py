"""Checks manifests against the Kubernetes API's schema: unknown fields, missing ones, wrong types.

The schema comes from the official Python client, whose models are generated from the API's OpenAPI document.
They are read instead of imported, which would need all of the client's dependencies.
"""
import ast
import re

# Maps the models' scalar types to the accepted Python types. The models say "object" for Kubernetes' IntOrString.
SCALARS = {"str": (str,), "int": (int,), "bool": (bool,), "object": (int, str)}


class Schema:
    def __init__(self, models):
        self.files = {path.stem.replace("_", ""): path for path in models.glob("*.py")}

    def faults(self, document):
        version = document["apiVersion"].rpartition("/")[2]
        return list(self._faults(document, version + document["kind"], document["kind"]))

    def _model(self, name):
        """Returns two things about the model `name`: a dict of its fields' types, and a list of its required fields."""
        source = self.files[name.lower()].read_text()
        types, keys = (ast.literal_eval(re.search(rf"{table} = ({{.*?}})", source, re.S)[1])
                       for table in ("openapi_types", "attribute_map"))
        required = re.findall(r"`(\w+)`, must not be `None`", source)
        return {keys[field]: kind for field, kind in types.items()}, [keys[field] for field in required]

    def _faults(self, value, kind, path):
        if type(value) not in SCALARS.get(kind, (list,) if kind.startswith("list[") else (dict,)):
            yield f"{path}: not of type {kind}"
        elif item := re.fullmatch(r"(?:list\[|dict\(str, )(.+).", kind):
            for key, each in value.items() if isinstance(value, dict) else enumerate(value):
                yield from self._faults(each, item[1], f"{path}.{key}")
        elif kind not in SCALARS:
            types, required = self._model(kind)
            yield from (f"{path}.{key}: missing" for key in required if key not in value)
            for key, each in value.items():
                if key in types:
                    yield from self._faults(each, types[key], f"{path}.{key}")
                else:
                    yield f"{path}.{key}: unknown"
