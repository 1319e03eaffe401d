/**
 * The child process that runs the fleet during `skein soak`, a long load test. Only this process
 * loads the user's code. It keeps no state for finished inputs, so that the test itself does not
 * look like a leak.
 *
 * The field `do` says what the parent requests: to send an input, await a result, measure or close.
 * The field `is` says what the child reports back.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sum } from '../../../../core/kernel/collections.ts';
import type {
  FleetDefinition,
  FleetEvent,
  FleetServices,
  OpenFleetOptions,
  RunningFleet,
  SimulatedInput,
} from '../../../../features/fleet/index.ts';
import { encryptedFields } from '../../../../features/fleet/cluster/security/fields.ts';
import { isPlainObject, errorMessage } from '../../../../core/kernel/index.ts';
import type { Outcome } from '../../../../platform/index.ts';
import { refuse } from '../../../../platform/problem.ts';
import { followProxyVariables } from '../../../../platform/proxy.ts';
import { loadFleet } from '../load.ts';
import { sampleInputs } from '../sample-inputs.ts';
import type { FromFleet, Reading, SoakTarget, ToFleet } from './messages.ts';

/** The number of sample inputs to generate if no file is given. They are reused in a cycle. */
const GENERATED_INPUT_COUNT = 1_000;
const DRAIN_MS = 2_000;

// Send errors are ignored: the `disconnect` handler exits.
const sendToParent = (message: FromFleet): void => void process.send!(message, () => {});

process.on('disconnect', () => process.exit(1));
process.on('unhandledRejection', (error) =>
  process.stderr.write(`a promise that nothing awaits was rejected: ${errorMessage(error)}\n`),
);
followProxyVariables();
const started = await start(JSON.parse(process.argv[2]!) as SoakTarget);
sendToParent(
  started.ok ? { is: 'up', fleet: started.value } : { is: 'unusable', problem: started.problem },
);

async function start({ file, input, home }: SoakTarget): Promise<Outcome<string>> {
  const loaded = await loadFleet(file, process.cwd());
  if (!loaded.ok) return loaded;
  const definition = loaded.value;
  const samples = await sampleInputs(definition, {
    command: 'soak',
    path: input,
    count: GENERATED_INPUT_COUNT,
    fill: (data) => fillInputNumber(data, 1),
  });
  if (!samples.ok) return samples;
  try {
    // Disable topics, so that the test cannot reach a real message broker.
    serve(
      await definition.open({
        home,
        onEvent,
        topics: false,
        ...temporarySecurity(definition, home),
      }),
      definition,
      samples.value,
    );
    return { ok: true, value: definition.name };
  } catch (error) {
    return refuse({
      kind: 'refused',
      what: `the fleet ${definition.name} did not start: ${errorMessage(error)}`,
      next: '',
    });
  }
}

/**
 * A fleet with encrypted fields needs a key. Its data is temporary, so the test uses a key of its
 * own, which is deleted with it.
 */
function temporarySecurity(
  definition: FleetDefinition,
  home: string,
): Pick<OpenFleetOptions, 'security'> {
  if (encryptedFields(definition).length === 0) return {};
  const path = join(home, 'soak.key');
  if (!existsSync(path)) {
    // The test may kill this process, which must not leave half a key.
    writeFileSync(`${path}.new`, randomBytes(32).toString('base64'), { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }
  return { security: { keySource: `file:${path}` } };
}

function serve(
  fleet: RunningFleet,
  definition: FleetDefinition,
  samples: readonly SimulatedInput[],
): void {
  // `compose` is called only to read how long results are kept, so it gets no real services.
  const { keepResultsMs = 86_400_000 } = definition.compose({} as FleetServices).options;
  const perform = async (request: ToFleet): Promise<void> => {
    if (request.do === 'send') {
      const { input } = request;
      const { contract, data } = samples[(input - 1) % samples.length]!;
      return fleet.send(contract, fillInputNumber(data, input), `soak/${input}`).then(
        ({ id }) => sendToParent({ is: 'accepted', input, id }),
        (error: unknown) => sendToParent({ is: 'refused', input, detail: errorMessage(error) }),
      );
    }
    if (request.do === 'await') {
      const since = performance.now() - request.ageMs;
      // A result that is not found has expired if the input is older than the retention time.
      // Otherwise it was lost.
      const missing = (): 'expired' | 'lost' =>
        performance.now() - since >= keepResultsMs ? 'expired' : 'lost';
      const how = await fleet.result(request.id).then(
        () => 'completed' as const,
        ({ code }: { readonly code?: string }) =>
          code === 'not-found' ? missing() : code === 'closed' ? null : 'failed',
      );
      return how === null ? undefined : sendToParent({ is: 'ended', input: request.input, how });
    }
    if (request.do === 'measure') {
      return sendToParent({ is: 'measured', reading: await measure(fleet) });
    }
    await fleet.drain({ timeoutMs: DRAIN_MS });
    return process.exit(0);
  };
  process.on(
    'message',
    (request: ToFleet) =>
      void perform(request).catch((error: unknown) => crash(errorMessage(error))),
  );
}

function onEvent(event: FleetEvent): void {
  if (event.kind === 'completed') {
    sendToParent({ is: 'committed', agent: event.agent, id: event.id });
  }
  if (event.kind === 'crashed') crash(event.detail);
}

function crash(detail: string): never {
  process.stderr.write(`${detail}\n`);
  process.exit(1);
}

async function measure(fleet: RunningFleet): Promise<Reading> {
  const [{ agents, outputs }, letters] = await Promise.all([fleet.status(), fleet.deadLetters()]);
  globalThis.gc!();
  const { heapUsed, external, rss } = process.memoryUsage();
  return {
    heapBytes: heapUsed + external,
    rssBytes: rss,
    handles:
      readdirSync('/dev/fd').length +
      process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length,
    queued: sum(agents, ({ waiting }) => waiting),
    running: sum(agents, ({ running }) => running),
    suspended: sum(agents, ({ suspended, awaitingApproval }) => suspended + awaitingApproval),
    // Take the larger of two counts, because either can be too low. `letters` is only the first
    // page of dead letters, and `given_up` (an agent's count of messages that failed for good)
    // omits policy denials.
    deadLetters: Math.max(
      letters.length,
      sum(agents, ({ given_up: count }) => count),
    ),
    firstDeadLetter: letters[0] === undefined ? null : `${letters[0].type}: ${letters[0].detail}`,
    outputs: outputs.last,
    done: agents.map(({ name, done }) => [name, done]),
  };
}

/** Replaces `{n}` in the strings of a sample with the number of the input. */
function fillInputNumber(data: unknown, input: number): unknown {
  if (typeof data === 'string') return data.replaceAll('{n}', String(input));
  if (Array.isArray(data)) return data.map((one) => fillInputNumber(one, input));
  return isPlainObject(data)
    ? Object.fromEntries(
        Object.entries(data).map(([key, one]) => [key, fillInputNumber(one, input)]),
      )
    : data;
}
