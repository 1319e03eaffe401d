/**
 * Fuzzes an agent's handler. Generates sequences of valid messages from its contracts, and runs
 * each sequence in order with the state carried along. Reports exceptions and outcomes that differ
 * on a second run, each shrunk to the fewest messages that reproduce it. The same seed gives the
 * same messages.
 *
 * Nothing is emitted or stored, but a handler that calls external services really calls them, many
 * times.
 */
import {
  canonicalJson,
  checkArgument,
  checkOptions,
  idSource,
  InvalidOptionError,
  is,
  type Json,
  errorMessage,
  type Random,
  seededRandom,
  TIMER_MS_MAX,
} from '../../../../core/kernel/index.ts';
import type { FlowMessage, Completed } from '../core/index.ts';
import { type Contract, isContract, sampleDocuments } from '../../../../core/protocol/index.ts';
import type { Agent } from '../definition/agent.ts';

const SAMPLES = 200; // sample documents for each contract
// Messages in one sequence; each sequence starts from the initial state.
const SEQUENCE_LENGTH_MAX = 12;
const FINDINGS_MAX = 20; // for each agent
const START_TIME_MS = 1_800_000_000_000;

export interface Fuzzed {
  readonly agent: string;
  readonly messages: number;
  readonly findings: readonly FuzzFinding[];
}

export interface FuzzFinding {
  /** The first line of the error that the handler threw, or a note that it is not deterministic. */
  readonly what: string;
  /** The messages that reproduce the problem, which occurs at the last one. */
  readonly messages: readonly { readonly type: string; readonly data: Json }[];
  /** The number of sequences that showed this problem. */
  readonly times: number;
}

const anAgent = is.rule('an agent from agent()', (value) => {
  const { plan, run } = (value ?? {}) as Partial<Agent>;
  return typeof run === 'function' && Array.isArray(plan?.inputs) && plan.inputs.every(isContract);
});
const aSeed = is.rule(
  'a string',
  (value) => typeof value === 'string' || typeof value === 'number',
);

type MessageSequence = readonly FlowMessage[];

/**
 * Calls an agent's handler with `messages` generated inputs and reports errors and non-determinism,
 * each with the shortest input sequence that shows it. The same `seed` gives the same inputs. The
 * handler really runs, including its side effects.
 *
 * @throws InvalidOptionError if no valid input can be generated, as for a schema library that
 *   provides no JSON Schema.
 * @example
 * const { findings } = await fuzzAgent(bill, { seed: '1', messages: 2000 });
 */
export async function fuzzAgent(
  agent: Agent,
  options: { readonly seed: string; readonly messages: number },
): Promise<Fuzzed> {
  checkArgument('fuzzAgent', 'agent', agent, anAgent);
  checkOptions('fuzzAgent', options, { seed: aSeed, messages: is.required(is.integer(0)) });

  const { seed, messages } = options;
  const random = seededRandom(`${seed}/${agent.plan.name}`);
  const samples = agent.plan.inputs.map(
    (contract) =>
      [
        contract,
        sampleDocuments(contract.schema, SAMPLES).filter(contract.check) as readonly Json[],
      ] as const,
  );
  const usableSamples = samples.filter(([, documents]) => documents.length > 0);
  if (usableSamples.length === 0) {
    throw new InvalidOptionError(
      `fuzzAgent: no valid input for agent ${agent.plan.name} can be generated from the JSON Schema of its contracts`,
    );
  }

  const found = new Map<string, FuzzFinding>();
  const ids = idSource('f022f022f022', 1);
  let done = 0;
  while (done < messages && found.size < FINDINGS_MAX) {
    const sequence = Array.from(
      { length: Math.min(1 + random.below(SEQUENCE_LENGTH_MAX), messages - done) },
      (_, n): FlowMessage => {
        const [contract, documents] = usableSamples[random.below(usableSamples.length)]!;
        const id = ids.next();
        const metadata = {
          source: 'host:flow/fuzz',
          correlation: id,
          causation: null,
          approvals: [],
        };
        return {
          id,
          type: contract.type,
          data: mixDocuments(contract, documents, random),
          time: START_TIME_MS + n * 1000,
          ...metadata,
        };
      },
    );
    done += sequence.length;

    const what = await findProblem(agent, sequence);
    if (what === null) continue;
    const before = found.get(what);
    const shrunkMessages =
      before?.messages ??
      (await shrink(agent, sequence, what)).map(({ type, data }) => ({ type, data }));
    found.set(what, { what, messages: shrunkMessages, times: (before?.times ?? 0) + 1 });
  }

  return { agent: agent.plan.name, messages: done, findings: [...found.values()] };
}

/**
 * Mixes the fields of two random documents. Returns one of them unmixed if the contract rejects the
 * mix.
 */
function mixDocuments(contract: Contract, documents: readonly Json[], random: Random): Json {
  const one = documents[random.below(documents.length)]!;
  const other = documents[random.below(documents.length)]!;
  if (!isObject(one) || !isObject(other)) return one;
  const both = Object.fromEntries(
    Object.entries({ ...other, ...one }).map(([name, value]) => [
      name,
      random.chance(0.5) ? (other[name] ?? value) : value,
    ]),
  );
  return contract.check(both) ? both : one;
}

function isObject(value: Json): value is Readonly<Record<string, Json>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Runs a sequence twice. Returns the error or the non-determinism that it shows, or null. */
async function findProblem(agent: Agent, sequence: MessageSequence): Promise<string | null> {
  const first = await runSequence(agent, sequence);
  if (first.threw !== null) return first.threw;
  const second = await runSequence(agent, sequence);
  return first.said === second.said
    ? null
    : 'the handler is not deterministic: its output or state differed on a second call; check for clock or random use';
}

/**
 * Runs the handler for each message in turn, passing its state (`memory`) on. Returns the
 * serialized outcomes as `said`, or the first error as `threw`. A non-retryable error is
 * deliberate, and counts as an outcome.
 */
async function runSequence(
  agent: Agent,
  sequence: MessageSequence,
): Promise<{ readonly said: string; readonly threw: string | null }> {
  let memory: Json = null;
  const outcomes: Json[] = [];
  for (const message of sequence) {
    const signal = AbortSignal.timeout(Math.ceil(Math.min(agent.plan.timeoutMs, TIMER_MS_MAX)));
    // `dry` lets steps run although there is no host to store their results.
    const io = { idempotencyKey: message.id, signal, dry: true };
    try {
      const result: Completed = await agent.run(
        { message, memory, now: message.time, attempt: 1 },
        io,
      );
      memory = result.memory === undefined ? memory : result.memory;
      outcomes.push(result as unknown as Json);
    } catch (error) {
      const what = errorMessage(error);
      const { retryable } = error as { readonly retryable?: boolean };
      if (retryable !== false) return { said: '', threw: what.split('\n')[0]! };
      outcomes.push(what);
    }
  }
  return { said: canonicalJson(outcomes), threw: null };
}

/** Shrinks a sequence by removing each message without which the problem still occurs. */
async function shrink(
  agent: Agent,
  sequence: MessageSequence,
  problem: string,
): Promise<MessageSequence> {
  let remaining = sequence;
  for (let at = 0; at < remaining.length;) {
    const shorter = remaining.toSpliced(at, 1);
    if (shorter.length > 0 && (await findProblem(agent, shorter)) === problem) remaining = shorter;
    else at += 1;
  }
  return remaining;
}
