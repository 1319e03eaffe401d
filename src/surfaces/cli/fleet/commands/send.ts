/** `skein send`: sends one message to a fleet, and can wait for its result or print its stream. */
import { randomUUID } from 'node:crypto';
import { isId } from '../../../../core/kernel/index.ts';
import type { Receipt } from '../../../../features/fleet/engine/index.ts';
import type { FleetSummary } from '../../../../features/fleet/client/wire.ts';
import { unwrap } from '../../../../platform/problem.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { addressedId, flagUser, printStream } from '../message-output.ts';
import { jsonArgument, typeNamed, withFleet } from '../running-fleet.ts';
import { sendOptions } from '../send-flags.ts';

export async function sendCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [contractName, text = '{}'] = flags.words;
  const options = sendOptions(flags);
  const waits = flags.on('wait');
  const streams = flags.on('stream');
  const data = unwrap(
    contractName === undefined
      ? usage('skein send needs a contract', 'skein help send')
      : await jsonArgument(text),
  );
  return withFleet('send', flags, surface, async (connection, json, queueing) => {
    const { name: fleet } = connection.fleet;
    const find = ({ accepts }: FleetSummary): ReturnType<typeof typeNamed> =>
      typeNamed(contractName!, accepts, `an input of the fleet ${fleet}`);
    // With `--queue` the fleet may be down, so the contract name is passed on for the fleet to
    // resolve.
    const type =
      queueing === null
        ? find(await connection.summary((summary) => find(summary).ok))
        : ({ ok: true, value: contractName! } as const);
    if (!type.ok) return type.problem;
    const user = flagUser(flags);
    const sender = user === undefined ? {} : ({ user, isUserFixed: true } as const);
    const request = {
      op: 'send',
      type: type.value,
      data,
      token: randomUUID(),
      ...options,
      ...sender,
    } as const;
    const {
      id,
      conflict,
      queued,
      state: earlier,
    }: Receipt = await (queueing?.send(request, { user, mayQueue: true }) ??
      connection.request(request));
    if (conflict === true) {
      const [name, flag] = options.id === undefined ? ['idempotency key', '--key'] : ['id', '--id'];
      const what = `nothing was sent: message ${id} has the same ${name}, but different data`;
      const next = `send it with another ${flag}${isId(id) ? `, or see the first: skein explain ${id}` : ''}`;
      return { kind: 'refused', what, details: [], next };
    }
    const sent = { schema: 'skein.sent.v1', fleet, type: type.value, id, queued, state: earlier };
    if (!waits && !streams) emit(surface, json, sent, () => [clean(id)]);
    // On standard error, so that standard output stays the bare id.
    if (queued === true && (!json || surface.stderr.isTTY)) {
      surface.stderr.write(`queued until the fleet ${fleet} starts\n`);
    }
    if (earlier === 'failed' && !json) {
      surface.stderr.write(`message ${clean(id)} has already failed: skein dlq\n`);
    }
    if (!waits && !streams) return 0;
    if (surface.stderr.isTTY) surface.stderr.write(`waiting for ${id}\n`);
    const own = queued === true ? await addressedId(connection, id, flags) : id;
    if (streams) {
      if (json) surface.stdout.write(`${JSON.stringify(sent)}\n`);
      const { state, error = state } = await printStream(connection, own, surface, json);
      if (state !== 'completed') {
        return json
          ? 1
          : {
              kind: 'refused',
              what: error,
              details: [],
              next: state === 'failed' ? 'skein dlq' : '',
            };
      }
      if (!waits) return 0;
    }
    const result = await connection.request({ op: 'result', id: own });
    if (streams && json) {
      surface.stdout.write(`${JSON.stringify({ type: 'result', result })}\n`);
    } else {
      emit(surface, json, { ...sent, result }, () =>
        (result === null ? 'done' : JSON.stringify(result, null, 2)).split('\n').map(clean),
      );
    }
    return 0;
  });
}
