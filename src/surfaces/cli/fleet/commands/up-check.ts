/** `skein up --check`: tests the open messages of a fleet against the code in its file, and starts nothing. */
import type { FleetDefinition } from '../../../../features/fleet/index.ts';
import { clusterSource, embeddedSource, type FleetSource } from '../../../../features/fleet/inspect/source.ts';
import { checkFleet } from '../../../../features/fleet/replay.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { homeOf } from '../../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface } from '../../../shared/surface.ts';
import { clean, plural } from '../../../shared/terminal.ts';
import { withCluster } from '../../cluster/link.ts';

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
  const ofCluster = await withCluster(
    { ...flags, text: (flag) => (flag === 'fleet' ? name : flags.text(flag)) },
    surface,
    async (link) => report(await clusterSource(link)),
  );
  if (ofCluster !== null) return ofCluster;
  const home = homeOf(flags, surface);
  const source = home.ok ? embeddedSource(home.value, name) : null;
  const missing = (what: string): ExitCode =>
    fail(surface, json, { kind: 'missing', what, details: [], next: 'pass --home or --store' });
  if (source === null) return missing(`the fleet ${name} has no stored data here, so nothing was checked`);
  return report(source).catch((error: unknown) => {
    if (!(error instanceof SkeinError)) throw error;
    return missing(error.message);
  });
}
