/**
 * `skein signal`: answers a `ctx.waitForSignal` in a running fleet, or shows what a message waits
 * for.
 */
import { randomUUID } from 'node:crypto';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { addressedId, printMessage } from '../message-output.ts';
import {
  jsonArgument,
  messageId,
  contractShortName,
  messageNotOpenProblem,
  withFleet,
} from '../running-fleet.ts';

export async function signalCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  // The default data is `{}`, because a handler that receives null would think that its wait had
  // timed out.
  const [word, name, text = '{}'] = flags.words;
  const id = unwrap(messageId(word, 'signal'));
  if (flags.on('status')) {
    if (name !== undefined) {
      throw new ProblemError({
        kind: 'usage',
        what: '--status sends no signal, so it takes only the id',
        next: 'skein help signal',
      });
    }
    return withFleet('signal', flags, surface, async (connection) =>
      printMessage(connection, await addressedId(connection, id, flags), surface, json),
    );
  }
  if (name === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein signal needs the name of a signal',
      next: 'skein help signal',
    });
  }
  const data = unwrap(await jsonArgument(text));
  return withFleet('signal', flags, surface, async (connection) => {
    const fleet = connection.fleet.name;
    const own = await addressedId(connection, id, flags);
    const isOpen = await connection.request({
      op: 'signal',
      id: own,
      name,
      data,
      token: flags.text('key') ?? randomUUID(),
    });
    if (!isOpen) return messageNotOpenProblem(id, fleet);
    // `kept` has the signals that no handler has received yet, and `awaited` those that handlers
    // wait for.
    const { kept, awaited } = await connection.request({
      op: 'signals',
      id: own,
      sent: { name, data },
    });
    const warning = kept.includes(name) ? notAwaitedWarning(name, awaited) : null;
    const document = {
      schema: 'skein.signalled.v1',
      fleet,
      id,
      name,
      received: warning === null,
      awaited,
    };
    emit(surface, json, document, () => [`stored the signal ${clean(name)} for ${clean(id)}`]);
    if (warning !== null) surface.stderr.write(`skein: ${clean(warning)}\n`);
    return 0;
  });
}

function notAwaitedWarning(name: string, awaited: readonly string[]): string {
  const kept = `no handler waits for "${name}" yet, so the signal is kept until one does`;
  if (awaited.length === 0) return kept;
  // An awaited name may be a full contract type. Its short name is then a candidate for the "did
  // you mean" hint too.
  const names = awaited.flatMap((one) =>
    /\.v\d+$/.test(one) && one.split('.').length === 4 ? [contractShortName(one), one] : [one],
  );
  return `${kept}; the message waits for ${awaited.join(', ')}${hint(name, names)}`;
}
