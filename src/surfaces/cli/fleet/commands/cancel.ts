/** `skein cancel`: cancels one message of a running fleet. */
import { unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { messageId, notOpen, withFleet } from '../running-fleet.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const id = unwrap(messageId(flags.words[0], 'cancel'));
  return withFleet('cancel', flags, surface, async (connection, json) => {
    const fleet = connection.fleet.name;
    if ((await connection.request({ op: 'cancel', id })) !== true) return notOpen(id, fleet);
    emit(surface, json, { schema: 'skein.cancelled.v1', fleet, id }, () => [`cancelled ${clean(id)}`]);
    return 0;
  });
}
