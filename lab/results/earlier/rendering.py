"""An experiment that renders its manifests as an earlier release did. It only serves to recognize their stamps."""

from collections.abc import Sequence
from dataclasses import dataclass, fields
from typing import Any

from msgspec import structs

from lab.experiment.files import Parser
from lab.experiment.model import Experiment, choose_command
from lab.experiment.substitution.draft import Substitution
from lab.experiment.substitution.real_rows import API_ACCESS, BUSYBOX_ARGS, RETIRED_ROWS
from lab.experiment.substitution.table import AFTER_DRY_RUN
from lab.results.earlier import manifests

_ROWS_UP_TO_0_5 = (*RETIRED_ROWS, *(row for row in AFTER_DRY_RUN if row not in (API_ACCESS, BUSYBOX_ARGS)))


@dataclass(frozen=True, kw_only=True)
class EarlierExperiment(Experiment):
    """Each field restores one old behaviour."""

    keeps_only_resources: bool = False
    """Whether to render as the releases of formats 1 and 2 did."""
    has_retired_rows: bool = False
    """Whether to substitute real images as releases up to 0.5.0 did."""
    uses_pyyaml: bool = False
    """Whether to read and write values by PyYAML's rules, as releases up to 0.19.0 did."""

    @property
    def parser(self) -> Parser:
        """See :class:`Experiment`."""
        return manifests.read_with_pyyaml if self.uses_pyyaml else super().parser

    @property
    def substitutions(self) -> Sequence[Substitution]:
        """See :class:`Experiment`."""
        return _ROWS_UP_TO_0_5 if self.has_retired_rows else super().substitutions

    def _render(self, name: str, **changes: Any) -> str:
        case = self.cases[name]
        if not self.keeps_only_resources:
            text = super()._render(name, **changes)
        else:
            case = manifests.restore_sparse_files(structs.replace(case, **changes))
            if case.objects or case.spec:
                text = manifests.render(case, choose_command(case, changes), self.cases)
            else:
                text = self._render_template(name, case, changes)
        return manifests.restore_quotes(text, case) if self.uses_pyyaml else text


def turn_back(experiment: Experiment, **changes: Any) -> EarlierExperiment:
    """Return a copy of an experiment with the given fields, which keeps the old behaviours that it already has."""
    values = {field.name: getattr(experiment, field.name) for field in fields(experiment) if field.init}
    return EarlierExperiment(**values | changes)
