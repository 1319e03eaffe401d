/** `skein forget`: erases an end user. */
import { plural } from '../../../../core/kernel/plural.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { inEachFleet } from '../user-command.ts';

export async function forgetCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  if (flags.on('list') || flags.on('none') || flags.text('apply') !== null) {
    return (await import('./erasure-list.ts')).erasureListCommand(flags, surface);
  }
  if (flags.text('user') === null) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein forget requires --user with the id of an end user',
      next: 'skein forget --user ID',
    });
  }
  const options = { person: 'skein forget', common: flags.on('common') };
  const { fleets: asked, unreached } = await inEachFleet('forget', flags, surface, (users, user) =>
    users.forgetUser(user, options),
  );
  // A called fleet is listed like the others. If it was also asked directly, and before its caller,
  // it has one entry.
  const fleets = [...asked];
  for (const { called = [], outOfReach } of asked) {
    for (const one of called) {
      if (!fleets.some(({ fleet }) => fleet === one.fleet)) {
        fleets.push({ ...one, called: [], unreached: [], outOfReach });
      }
    }
  }
  return {
    document: { schema: 'skein.user-erasure.v1', fleets, unreached },
    text: (style) => [
      ...fleets.map(({ fleet, messages, records, memories }) => {
        const counts = `${plural(messages, 'message')}, ${plural(records, 'record')} and ${plural(memories, 'memory', 'memories')}`;
        return `${style.paint('strong', fleet)}  ${messages + records + memories === 0 ? 'holds nothing under this id' : `erased ${counts}`}`;
      }),
      // oxlint-disable-next-line typescript/no-useless-default-assignment -- a node of a lower format omits them
      ...fleets.flatMap(({ fleet, schedules = [] }) =>
        schedules.map(
          (name) => `${style.paint('strong', fleet)}  deleted the schedule ${clean(name)}`,
        ),
      ),
      ...unreached.map((detail) => style.paint('alarm', `not erased: ${clean(detail)}`)),
      ...[...new Set(fleets.flatMap(({ outOfReach }) => outOfReach))].map((what) =>
        style.paint('dim', `out of reach: ${what}`),
      ),
    ],
    exit: unreached.length === 0 ? 0 : 1,
  };
}
