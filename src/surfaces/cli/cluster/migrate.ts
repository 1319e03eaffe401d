/** `skein migrate`: moves an embedded fleet into PostgreSQL. */
import { plural } from '../../../core/kernel/plural.ts';
import { importFleet, undoImport } from '../../../features/fleet/cluster/import.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { resolveHome } from '../../shared/home.ts';
import type { Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { readClusterAddress } from './address.ts';

const EXAMPLE = 'skein migrate support --store postgres://...';

export async function migrateCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [fleet] = flags.words;
  if (fleet === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein migrate requires the name of a fleet',
      next: EXAMPLE,
    });
  }
  const home = unwrap(resolveHome(flags, surface));
  try {
    if (flags.on('undo')) {
      const undone = undoImport(home, fleet);
      return {
        document: { schema: 'skein.migration-undone.v1', fleet, undone },
        text: () => [
          undone
            ? `the embedded fleet ${fleet} can start again, in the state that it had before the move; do not run it beside the cluster`
            : `the fleet ${fleet} was not moved`,
        ],
      };
    }
    const address = unwrap(readClusterAddress(flags, surface));
    if (address === null) {
      throw new ProblemError({
        kind: 'usage',
        what: 'skein migrate requires --store or SKEIN_STORE',
        next: EXAMPLE,
      });
    }
    const { database, copied } = await importFleet({ ...address, home, fleet });
    return {
      document: { schema: 'skein.migrated.v1', fleet, database, copied },
      text: (style) => [
        `${style.paint('strong', `fleet ${fleet}`)}  ${copied === null ? 'is already in' : 'moved to'} PostgreSQL at ${clean(database)}`,
        ...(copied === null
          ? []
          : [
              `  copied and verified ${plural(copied.records, 'record')}, ${plural(copied.entries, 'ledger entry', 'ledger entries')}, ${plural(copied.commits, 'journaled commit')} and ${plural(copied.blobs, 'blob')}`,
            ]),
        '  the embedded copy is kept, and refuses to start',
        style.paint('dim', '  next: start the nodes with skein up and --store'),
      ],
    };
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    const kind = error.code === 'invalid-option' ? 'usage' : 'refused';
    throw new ProblemError({ kind, what: error.message, next: 'skein help migrate' });
  }
}
