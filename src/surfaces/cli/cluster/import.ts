/** `skein migrate`: moves an embedded fleet into PostgreSQL. */
import { importFleet, undoImport } from '../../../features/fleet/cluster/import.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';
import { givenAddress } from './address.ts';

const EXAMPLE = 'skein migrate support --store postgres://...';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [fleet] = flags.words;
  if (fleet === undefined) return fail(surface, json, usage('skein migrate requires the name of a fleet', EXAMPLE).problem);
  const home = homeOf(flags, surface);
  if (!home.ok) return fail(surface, json, home.problem);
  try {
    if (flags.on('undo')) {
      const undone = undoImport(home.value, fleet);
      emit(surface, json, { schema: 'skein.migration-undone.v1', fleet, undone }, () => [
        undone
          ? `the embedded fleet ${fleet} can start again, in the state that it had before the move; do not run it beside the cluster`
          : `the fleet ${fleet} was not moved`,
      ]);
      return 0;
    }
    const address = givenAddress(flags, surface);
    if (!address.ok) return fail(surface, json, address.problem);
    if (address.value === null)
      return fail(surface, json, usage('skein migrate requires --store or SKEIN_STORE', EXAMPLE).problem);
    const { database, copied } = await importFleet({ ...address.value, home: home.value, fleet });
    emit(surface, json, { schema: 'skein.migrated.v1', fleet, database, copied }, (style) => [
      `${style.paint('strong', `fleet ${fleet}`)}  ${copied === null ? 'is already in' : 'moved to'} PostgreSQL at ${clean(database)}`,
      ...(copied === null
        ? []
        : [
            `  copied and verified ${plural(copied.records, 'record')}, ${plural(copied.entries, 'ledger entry', 'ledger entries')}, ${plural(copied.commits, 'journaled commit')} and ${plural(copied.blobs, 'blob')}`,
          ]),
      '  the embedded copy is kept, and refuses to start',
      style.paint('dim', '  next: start the nodes with skein up and --store'),
    ]);
    return 0;
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    const kind = error.code === 'invalid-option' ? 'usage' : 'refused';
    return fail(surface, json, { kind, what: error.message, details: [], next: 'skein help migrate' });
  }
}
