/**
 * `skein subscribe`: prints a fleet's outputs as JSON lines. The stored cursor advances past an
 * output only after its line is written.
 */
import { consume, unsubscribe } from '../../../../features/fleet/subscriptions.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { typeNamed, withFleet } from '../running-fleet.ts';

export async function subscribeCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const [name, ...words] = flags.words;
  const from = flags.value<'earliest' | 'latest'>('from');
  if (name === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'skein subscribe needs a name for the subscription, under which its cursor is stored',
      next: 'skein help subscribe',
    });
  }
  return withFleet('subscribe', flags, surface, async (connection, json) => {
    if (flags.on('delete')) {
      const fleet = connection.fleet.name;
      if (!(await unsubscribe(connection.outputLog(), name))) {
        return {
          kind: 'refused',
          what: `the fleet ${fleet} has no subscription ${name}`,
          details: [],
          next: 'skein help subscribe',
        };
      }
      emit(surface, json, { schema: 'skein.unsubscribed.v1', fleet, name }, () => [
        `deleted the subscription ${name}`,
      ]);
      return 0;
    }

    const role = `an output of the fleet ${connection.fleet.name}`;
    const { outputs } = await connection.summary((summary) =>
      words.every((word) => typeNamed(word, summary.outputs, role).ok),
    );
    const types: string[] = [];
    for (const word of words) {
      const type = typeNamed(word, outputs, role);
      if (!type.ok) return type.problem;
      types.push(type.value);
    }
    const stop = new AbortController();
    const stopListening = surface.onSignal(() => {
      stopListening(); // a second signal ends the process, also when the reader is stuck
      stop.abort();
    });
    const options = {
      name,
      follow: !flags.on('no-follow'),
      signal: stop.signal,
      ...(from === null ? {} : { from }),
    } as const;
    try {
      await consume(
        connection.outputLog(outputs),
        options,
        words.length > 0 ? types : null,
        ({ number, message }) => {
          const { id, type, time, correlation, data } = message;
          return writeLine({
            number,
            id,
            type,
            time: new Date(time).toISOString(),
            correlation,
            data,
          });
        },
      );
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EPIPE') throw error;
    } finally {
      stopListening();
    }
    return 0;
  });
}

/**
 * Writes directly to stdout, because `surface.stdout` hides a failed write and the cursor would
 * still advance.
 */
function writeLine(value: unknown): Promise<void> {
  return new Promise((resolve, reject) =>
    process.stdout.write(`${JSON.stringify(value)}\n`, (error) =>
      error ? reject(error) : resolve(),
    ),
  );
}
