/** `skein mesh kpis` and `skein mesh daily` for a running fleet. */
import { plural } from '../../../core/kernel/plural.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import type { History } from '../../../features/fleet/mesh/history.ts';
import { dailyChecks, meshKpis } from '../../../features/fleet/mesh/reports.ts';
import { checklistLine, kpiLines } from '../../../features/fleet/mesh/kpis.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';
import { withFleet } from '../fleet/running-fleet.ts';
import { printFindings } from './findings.ts';

export function printReport(
  report: 'kpis' | 'daily',
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const { name: fleet } = connection.fleet;
    const history = (await connection.request({ op: 'mesh-2', do: 'history' })) as History;
    const kpis = meshKpis(history);
    const checks =
      report === 'daily' ? dailyChecks(history, await createMeshClient(connection).status()) : null;
    const says = [
      {
        text: `fleet ${fleet}: ${plural(kpis.operations, 'operation')} in 24 h`,
        tone: 'strong',
      } as const,
      ...(checks ?? []).map(({ name, ok, detail }) => checklistLine(ok, `${name}: ${detail}`)),
      ...kpiLines(kpis.rows).map(({ text }, index) => checklistLine(kpis.rows[index]!.met, text)),
    ];
    printFindings(
      report,
      { fleet, says, data: { ...kpis, ...(checks && { checks }) } },
      surface,
      json,
    );
    return 0;
  });
}
