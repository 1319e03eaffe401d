/** `skein forget`: erases an end user. */
import type { Parsed } from '../../../shared/flags.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean, plural } from '../../../shared/terminal.ts';
import { inEachFleet } from '../user-command.ts';

export async function forgetCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const options = { person: 'skein forget', common: flags.on('common') };
  const { fleets, unreached } = await inEachFleet('forget', flags, surface, (users, user) => users.forgetUser(user, options));
  return {
    document: { schema: 'skein.user-erasure.v1', fleets, unreached },
    text: (style) => [
      ...fleets.map(({ fleet, messages, records, memories }) => {
        const counts = `${plural(messages, 'message')}, ${plural(records, 'record')} and ${plural(memories, 'memory', 'memories')}`;
        return `${style.paint('strong', fleet)}  ${messages + records + memories === 0 ? 'holds nothing under this id' : `erased ${counts}`}`;
      }),
      ...unreached.map((detail) => style.paint('alarm', `not erased: ${clean(detail)}`)),
      ...[...new Set(fleets.flatMap(({ outOfReach }) => outOfReach))].map((what) => style.paint('dim', `out of reach: ${what}`)),
    ],
    exit: unreached.length === 0 ? 0 : 1,
  };
}
