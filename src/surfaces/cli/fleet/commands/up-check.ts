/** `skein up --check`: tests the open messages of a fleet against the code in its file, and starts nothing. */
import { plural } from '../../../../core/kernel/plural.ts';
import type { FleetDefinition } from '../../../../features/fleet/index.ts';
import { clusterSource } from '../../../../features/fleet/inspect/cluster-source.ts';
import { embeddedSource, type FleetSource } from '../../../../features/fleet/inspect/source.ts';
import { checkFleet } from '../../../../features/fleet/replay.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { operate } from '../../deployment.ts';

const SHOWN_MAX = 50;

export async function checkOpenMessages(
  definition: FleetDefinition,
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const { name } = definition;
  const report = async ({ partitions, unread }: FleetSource): Promise<ExitCode> => {
    const { open, failing } = await checkFleet(definition, partitions);
    emit(surface, json, { schema: 'skein.fleet-check.v1', fleet: name, open, failing, unread }, (style) => [
      `${name}: ${plural(open, 'open message')}${open === 0 ? '' : `, of which ${failing.length === 0 ? 'none' : failing.length} would fail with this code`}`,
      ...failing
        .slice(0, SHOWN_MAX)
        .map(({ agent, message, error }) => style.paint('alarm', clean(`  ${agent} ${message}: ${error}`))),
      ...(failing.length > SHOWN_MAX ? [`  and ${failing.length - SHOWN_MAX} more; --json lists all`] : []),
      ...unread.map((problem) => style.paint('alarm', clean(`not checked: ${problem}`))),
    ]);
    return failing.length + unread.length === 0 ? 0 : 1;
  };
  const target = { reach: 'fleet', subject: null, fleet: name, requiresCluster: false, withoutRuns: true, create: true } as const;
  return operate(flags, surface, target, async (deployment) => {
    const missing = (what: string): ProblemError => new ProblemError({ kind: 'missing', what, next: 'pass --home or --store' });
    try {
      const source =
        deployment.kind === 'postgres' ? await clusterSource(await deployment.link()) : embeddedSource(deployment.home, name);
      if (source === null) throw missing(`the fleet ${name} has no stored data here, so nothing was checked`);
      return await report(source);
    } catch (error) {
      throw error instanceof SkeinError && deployment.kind === 'directory' ? missing(error.message) : error;
    }
  });
}
