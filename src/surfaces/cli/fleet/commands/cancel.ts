/** `skein cancel`: cancels one message of a running fleet. */
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { messageId, notOpen, withFleet } from '../running-fleet.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const id = messageId(flags.words[0], 'cancel');
  if (!id.ok) return fail(surface, wantsJson(surface, flags.on('json')), id.problem);
  return withFleet('cancel', flags, surface, async (connection, json) => {
    const fleet = connection.fleet.name;
    if ((await connection.request({ op: 'cancel', id: id.value })) !== true) return notOpen(id.value, fleet);
    emit(surface, json, { schema: 'skein.cancelled.v1', fleet, id: id.value }, () => [`cancelled ${id.value}`]);
    return 0;
  });
}
