"""The one place where the values of Secrets are taken out of what a stage stores and prints."""

from dataclasses import replace

from lab.core.model import JSON, ParseError
from lab.core.partial_text import MAX_MESSAGE_CHARS
from lab.experiment.cases import HELPERS
from lab.experiment.model import Experiment
from lab.manifest.documents import load_documents
from lab.preparation.masks.masking import Masker
from lab.preparation.masks.secrets import list_written_secrets
from lab.stages.common.collecting.context import REJECTED_OBJECTS, StageContext

PROSE_FILES = ("problem.txt", "hangs.txt", REJECTED_OBJECTS)
"""The endings of the names of files with errors. Other text files have the kernel's and the kubelet's figures."""


def list_objects(experiment: Experiment) -> list[JSON]:
    """Return the objects other than pods, in all namespaces and in every version that a step may apply."""
    objects: list[JSON] = []
    for name, case in experiment.cases.items():
        if name in experiment.pods or name in HELPERS:
            continue
        documents = case.objects or load_documents(experiment.render(name))
        objects += [document for document in documents if isinstance(document, dict)]
    return objects


def build_masker(experiment: Experiment) -> Masker:
    """Return a masker for every value that the experiment's manifests and steps give to a Secret."""
    objects = list_objects(experiment)
    for step in experiment.steps:
        if step.patch:
            objects += list_written_secrets(step.patch)
    return Masker(objects)


def mask_text(experiment: Experiment, text: str) -> str:
    """Mask the experiment's Secrets in a text that does not pass through a stage's context."""
    return build_masker(experiment).mask(text)


def mask_output(ctx: StageContext) -> StageContext:
    """Return a context that masks what it saves and prints. A stage needs it if it runs the user's programs."""
    masker = build_masker(ctx.experiment)
    # The node cuts log lines at twice this length, so that a value which crosses the limit is still recognized.
    limit = MAX_MESSAGE_CHARS if ctx.experiment.node.real_images else None

    def save(name: str, text: str) -> None:
        try:
            masked = _mask_file(masker, name, text, limit)
        except ValueError as error:
            raise ParseError(f"{name} cannot be masked, so it is not stored", str(error)) from None
        ctx.save(name, masked)

    return replace(
        ctx,
        save=save,
        progress=lambda text: ctx.progress(masker.mask(text)),
        status=lambda text, done: ctx.status(masker.mask(text), done),
    )


def _mask_file(masker: Masker, name: str, text: str, limit: int | None) -> str:
    if name.endswith(PROSE_FILES):
        return masker.mask(text)
    if masker.is_empty and limit is None:
        return text
    if name.endswith(".jsonl"):
        lines = [line for line in text.split("\n") if line]
        masked = [masker.mask_json(line, "text", limit) for line in lines]
        return "".join(line.removesuffix("\n") + "\n" for line in masked)
    if name == "plan.json":
        return masker.mask_json(text, "command")
    if name.endswith(".json"):
        return masker.mask_json(text, "message", limit)
    return text
