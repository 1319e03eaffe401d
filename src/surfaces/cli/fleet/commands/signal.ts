/** `skein signal`: answers a `ctx.waitForSignal` in a running fleet. */
import { randomUUID } from 'node:crypto';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { jsonArgument, messageId, notOpen, withFleet } from '../running-fleet.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  // Not null, which a handler would take for a missed deadline.
  const [word, name, text = '{}'] = flags.words;
  const id = messageId(word, 'signal');
  if (!id.ok) return fail(surface, json, id.problem);
  if (name === undefined)
    return fail(surface, json, usage('skein signal needs the name of a signal', 'skein help signal').problem);
  const data = await jsonArgument(text);
  if (!data.ok) return fail(surface, json, data.problem);
  return withFleet('signal', flags, surface, async (connection) => {
    const fleet = connection.fleet.name;
    const isOpen = await connection.request({ op: 'signal', id: id.value, name, data: data.value, token: randomUUID() });
    if (isOpen !== true) return notOpen(id.value, fleet);
    emit(surface, json, { schema: 'skein.signalled.v1', fleet, id: id.value, name }, () => [
      `stored the signal ${clean(name)} for ${id.value}`,
    ]);
    return 0;
  });
}
