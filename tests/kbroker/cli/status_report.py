"""The report of `kbroker cluster status` on a simulated cluster."""

from typing import TYPE_CHECKING, Any

from kbroker.cli.cluster.status import look
from kbroker.cli.shared.streams.output import table_lines

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster


async def status(client: Cluster) -> tuple[dict[str, Any], str]:
    """Return the status report as JSON data and as text."""
    report = await look(client)
    lines: list[str] = []
    for section in report.sections:
        lines += [section.title or "", *table_lines(section.columns, section.rows)]
    assert isinstance(report.shape, dict)
    return report.shape, "\n".join(lines)
