/** What agents hear and what they say: both sides of the border are held to the same contracts, by the same rule. */
import { canonicalJson, type Id, type Json, type Millis } from '../../../kernel/index.ts';
import type { FlowAgent } from './plan.ts';

export interface FlowMessage {
  readonly id: Id;
  readonly type: string;
  readonly data: Json;
  readonly source: string;
  readonly time: Millis;
  readonly correlation: Id;
  readonly causation: Id | null;
  /** Of a risky intent: under which decisions it passed the gate. */
  readonly approvals: readonly string[];
}

/** What an agent leaves when it is done with a message. */
export interface Said {
  readonly said: readonly { readonly type: string; readonly data: Json }[];
  /** For its next message with the same key; left out: as it was, null: nothing. */
  readonly memory?: Json;
}

const SAID_MAX = 256; // for one message; each becomes a record of every agent that takes it
const CHARS_MAX = 200_000; // of one message or memory: a record with what belongs to it has to hold it

/** Why an agent may not say this; null = it may. */
export function findUnsaid(agent: FlowAgent, type: string, data: unknown): string | null {
  const contract = agent.says.find((one) => one.type === type);
  if (contract === undefined)
    return `${agent.name} emitted ${type}, which is not in its outputs (${agent.says.map((one) => one.type).join(', ') || 'none'})`;
  if (!contract.check(data)) return `${agent.name} emitted an invalid ${type}: ${contract.explain(data).join('; ')}`;
  return tooLong(data, `the ${type} emitted by ${agent.name}`);
}

/** The same for all that it leaves. `remembers`: its message has a key that a memory can belong to. */
export function findWrong(agent: FlowAgent, { said, memory }: Said, remembers: boolean): string | null {
  if (said.length > SAID_MAX) return `${agent.name} emitted ${said.length} messages for one input; the limit is ${SAID_MAX}`;
  for (const { type, data } of said) {
    const wrong = findUnsaid(agent, type, data);
    if (wrong !== null) return wrong;
  }
  if (memory === undefined) return null;
  if (!remembers)
    return `${agent.name} called remember() for a message without an ordering key: give the contract an orderingKey, or the agent order: 'all'`;
  return tooLong(memory, `the memory of ${agent.name}`);
}

function tooLong(value: unknown, what: string): string | null {
  if (charsMax(value) <= CHARS_MAX) return null; // nearly always, and nothing has to be written for it
  const { length } = canonicalJson(value);
  return length > CHARS_MAX
    ? `${what} has ${length} characters; the limit is ${CHARS_MAX}: store large data elsewhere and pass a reference`
    : null;
}

/** No JSON of it is longer. */
function charsMax(value: unknown): number {
  if (typeof value === 'string') return 6 * value.length + 2; // each of them escaped
  if (typeof value !== 'object' || value === null) return 24;
  let sum = 2;
  for (const [name, field] of Object.entries(value)) sum += 6 * name.length + 4 + charsMax(field);
  return sum;
}
