/**
 * Declares the flow actor's tables, and whose data each holds. The actor's effects write to no
 * other table.
 */
import type {
  ColdEffects as AnyColdEffects,
  DeclaredTable,
  MessageTable,
  TableEffects,
  UnownedTable,
  UserTable,
} from '../../../../core/ports/index.ts';

export const FLOW_TABLES = {
  item: { owner: 'message', idIn: 'key', lifetime: 'running', isExported: false },
  retained: { owner: 'message', idIn: 'key', lifetime: 'open', isExported: true },
  signal: { owner: 'message', idIn: 'key', lifetime: 'open', isExported: true },
  wait: { owner: 'message', idIn: 'key', lifetime: 'open', isExported: true },
  approval: { owner: 'message', idIn: 'key', lifetime: 'open', isExported: true },
  breaker: { owner: 'message', idIn: 'fields', lifetime: 'open', isExported: true },
  outbound: { owner: 'message', idIn: 'transfer', lifetime: 'running', isExported: false },
  'retained-cold': {
    owner: 'message',
    idIn: 'key-after-slash',
    lifetime: 'open',
    isExported: true,
  },
  'retained-cold-key': { owner: 'message', idIn: 'key', lifetime: 'open', isExported: true },
  payload: { owner: 'message', idIn: 'key', lifetime: 'attached', isExported: true },
  step: { owner: 'message', idIn: 'key', lifetime: 'attached', isExported: true },
  want: { owner: 'message', idIn: 'key-before-text', lifetime: 'attached', isExported: false },
  result: { owner: 'message', idIn: 'key', lifetime: 'finished', isExported: true },
  'result-age': {
    owner: 'message',
    idIn: 'key-after-time',
    lifetime: 'finished',
    isExported: false,
  },
  'result-hold': { owner: 'message', idIn: 'key', lifetime: 'finished', isExported: false },
  view: { owner: 'message', idIn: 'key', lifetime: 'finished', isExported: true },
  chunk: { owner: 'message', idIn: 'key', lifetime: 'finished', isExported: true },
  attribute: { owner: 'message', idIn: 'key', lifetime: 'finished', isExported: false },
  output: { owner: 'message', idIn: 'output', lifetime: 'finished', isExported: true },
  event: { owner: 'message', idIn: 'fields', lifetime: 'finished', isExported: true },
  'user-spending': { owner: 'user' },
  state: { owner: 'ordering-key' },
  user: { owner: 'user-index' },
  budget: { owner: 'none', reason: 'totals of the fleet and its agents' },
  claim: { owner: 'none', reason: 'ids and the hash of a key, until the operation ends' },
  compensating: { owner: 'none', reason: 'names of agents' },
  count: { owner: 'none', reason: 'counters of agents' },
  'emitted-key': { owner: 'none', reason: 'times under the hash of an idempotency key, for a day' },
  hold: { owner: 'none', reason: 'ids, amounts and the hash of a key, until the operation ends' },
  instances: { owner: 'none', reason: 'the instances of shards' },
  'key-budget': { owner: 'none', reason: 'amounts under the hash of a key' },
  'key-claim': {
    owner: 'none',
    reason: 'an id and the hash of an idempotency key, while that is looked up',
  },
  reservation: { owner: 'none', reason: 'the amounts of running calls' },
  'key-rate': { owner: 'none', reason: 'times under the hash of a key' },
  memory: { owner: 'none', reason: 'empty once the migration at open has ended' },
  origin: { owner: 'none', reason: 'offsets in the logs of sources' },
  outline: { owner: 'none', reason: 'the definition of the flow' },
  'output-range': { owner: 'none', reason: 'two output numbers' },
  permit: { owner: 'none', reason: 'ids, amounts and the hash of a key, until the run ends' },
  rate: { owner: 'none', reason: 'the rate limits of agents' },
  release: { owner: 'none', reason: 'the canary versions of agents' },
  'retained-cold-count': { owner: 'none', reason: 'one counter' },
  said: { owner: 'none', reason: 'empty once the migration at open has ended' },
  sample: { owner: 'none', reason: 'metrics of agents' },
  series: { owner: 'none', reason: 'metrics of agents' },
  'site-cost': { owner: 'none', reason: "amounts under the hash of a step's name or code" },
  span: { owner: 'none', reason: "counters and the hash of a user, until the input's work ends" },
  spending: { owner: 'none', reason: 'daily totals that name no user' },
  'spending-head': { owner: 'none', reason: 'the position of the spending records' },
  'state-use': { owner: 'none', reason: "times under the hash of a state's owner" },
  stateful: { owner: 'none', reason: 'names of agents' },
  stopped: { owner: 'none', reason: 'one flag' },
  stream: { owner: 'none', reason: 'transfer numbers' },
} as const;

/**
 * Erasure has steps of its own for agent states and the user index, so no other table can have
 * their owners.
 */
type SpecialTable = 'state' | 'user';

export type FlowTable =
  | SpecialTable
  | DeclaredTable<Omit<typeof FLOW_TABLES, SpecialTable>, MessageTable | UserTable | UnownedTable>;

export type Effects = TableEffects<FlowTable>;
export type ColdEffects = Effects & Pick<AnyColdEffects, 'read'>;
