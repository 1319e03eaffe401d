/** `skein dlq` for a clustered fleet. Each partition has its own dead letters. */
import { DEAD_TABLE, type DeadLetter, HOST_ROOM } from '../../../core/contracts/host.ts';
import { tellPartition } from '../../../features/fleet/cluster/control/approvals.ts';
import { readPartitions } from '../../../features/fleet/cluster/control/stored.ts';
import { clusterSource } from '../../../features/fleet/inspect/source.ts';
import { refuse } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';
import { deadLetterCommand, type DeadLetters } from '../commands/dlq.ts';
import { withCluster } from './link.ts';

const PREFIX = 'host/flow/';

export function dlq(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  return withCluster(flags, surface, (link) =>
    deadLetterCommand(flags, surface, async () => {
      const fleet = link.fleet.name;
      // The first partition has the fleet's name, which means all of them here.
      const named = flags.text('run')?.replace(/^(?:host\/flow|fleet|flow)\//, '') ?? fleet;
      const all = await readPartitions(link, HOST_ROOM, [DEAD_TABLE]);
      const partitions = all.filter(({ name }) => named === fleet || name === named);
      const { unreached } = await link.stores();
      const unreadable = unreached.flatMap((one) => (named === fleet || one.partitions.includes(named) ? [one.problem] : []));
      if (named !== fleet && unreadable.length > 0) return refuse('missing', unreadable[0]!, [], 'skein doctor');
      if (partitions.length === 0 && named !== fleet)
        return usage(`the fleet ${fleet} has no partition ${named}`, 'skein status');
      const hosts = partitions.map(({ name, records }) => ({
        run: PREFIX + name,
        letters: records.map(({ value }) => value as unknown as DeadLetter).toSorted((a, b) => a.at - b.at),
      }));
      const settle: DeadLetters['settle'] = async (run, key, action, from) => {
        const told = await tellPartition(
          link,
          run.slice(PREFIX.length),
          { verb: 'dead-letter', action, key, from: from ?? null },
          'skein dlq',
        );
        return told.ok ? { ok: true, value: action === 'retry' ? 'handed-in' : 'dropped' } : told;
      };
      const source: DeadLetters['source'] = () => clusterSource(link);
      return { ok: true, value: { place: `the fleet ${fleet}`, main: null, hosts, unreadable, settle, source } };
    }),
  );
}
