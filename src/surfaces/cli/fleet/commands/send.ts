/** `skein send`: sends one message to a running fleet, and can wait for its result. */
import { randomUUID } from 'node:crypto';
import type { Receipt } from '../../../../features/flow/flow.ts';
import { unwrap } from '../../../../platform/problem.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { jsonArgument, typeNamed, withFleet } from '../running-fleet.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [word, text = '{}'] = flags.words;
  const data = unwrap(word === undefined ? usage('skein send needs a contract', 'skein help send') : await jsonArgument(text));
  return withFleet('send', flags, surface, async (connection, json) => {
    const { name: fleet, accepts } = connection.fleet;
    const type = typeNamed(word!, accepts, `an input of the fleet ${fleet}`);
    if (!type.ok) return type.problem;
    const key = flags.text('key');
    const request = { op: 'send', type: type.value, data, token: randomUUID() } as const;
    const { id, conflict } = await connection.request<Receipt>(key === null ? request : { ...request, key });
    if (conflict === true) {
      const what = `nothing was sent: message ${id} has the same idempotency key, but different data`;
      return { kind: 'refused', what, details: [], next: `send it with another --key, or see the first: skein explain ${id}` };
    }
    const sent = { schema: 'skein.sent.v1', fleet, type: type.value, id };
    if (!flags.on('wait')) {
      emit(surface, json, sent, () => [id]);
      return 0;
    }
    if (surface.stderr.isTTY) surface.stderr.write(`waiting for ${id}\n`);
    const result = await connection.request({ op: 'result', id });
    emit(surface, json, { ...sent, result }, () =>
      (result === null ? 'done' : JSON.stringify(result, null, 2)).split('\n').map(clean),
    );
    return 0;
  });
}
