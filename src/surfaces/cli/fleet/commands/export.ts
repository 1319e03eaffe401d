/** `skein export`: prints all stored data about an end user as one JSON document. */
import type { Parsed } from '../../../shared/flags.ts';
import type { ExitCode, Surface } from '../../../shared/surface.ts';
import { inEachFleet } from '../user-command.ts';

export async function exportCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const found = await inEachFleet('export', flags, surface, (users, user) =>
    users.exportUser(user),
  );
  const { unreached } = found;
  const document = flags.on('report')
    ? {
        schema: 'skein.user-report.v1',
        user: found.user,
        fleets: found.fleets.map(({ fleet, report }) => ({ fleet, ...report })),
        unreached,
      }
    : { schema: 'skein.user-export.v1', ...found };
  surface.stdout.write(`${JSON.stringify(document, null, 2)}\n`);
  return unreached.length === 0 ? 0 : 1;
}
