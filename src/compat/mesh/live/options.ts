/** Validates the options of `openMesh` and of a mesh's operations. The mesh's message contracts check the remaining details. */
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  errorMessage,
  type OptionRule,
  type OptionRules,
} from '../../../core/kernel/index.ts';
import { AGENTS_MAX } from '../core/index.ts';
import type { ProgramLimits } from '../spending.ts';
import { taskMs } from './timing.ts';
import type { AskOptions, MeshOptions } from './types.ts';

const THREADS_MAX = 64;

const aProgram = is.rule('a program with an argv', (value) => Array.isArray((value as { argv?: unknown } | null)?.argv));

const MESH: OptionRules<MeshOptions> = {
  agents: is.integer(1, AGENTS_MAX),
  hosts: is.integer(1, THREADS_MAX),
  work: is.path,
  programs: is.recordOf(aProgram),
  limits: is.shape<ProgramLimits>({
    agentsMax: is.nullable(is.integer(1)),
    costMax: is.nullable(is.number(0)),
    allowances: is.shape({
      all: is.required(is.object),
      each: is.required(is.object),
      agents: is.required(is.listOf(is.object)),
    }),
  }),
  sandbox: is.boolean,
  tell: is.nullable(is.string),
  place: is.path,
  measured: is.boolean,
  home: is.path,
};

const aQuorum = is.rule('a share above 0 and up to 1, or { count }', (value) => {
  if (typeof value === 'number') return value > 0 && value <= 1;
  const { count = 0, ...others } = (value ?? {}) as { count?: number };
  return Number.isSafeInteger(count) && count >= 1 && Object.keys(others).length === 0;
});
const aBudget = is.shape<{ budget?: number }>({ budget: is.number(0, 1) });

const ASK: OptionRules<AskOptions> = {
  strategy: is.string,
  where: is.object,
  capability: is.string,
  priority: is.oneOf(0, 1, 2, 3),
  at: is.number(0),
  windowMs: is.number(0),
  lateCost: is.number(0),
  approvedBy: is.string,
  quorum: aQuorum,
  timeoutMs: is.integer(1, taskMs()),
  minutes: is.number(0),
  data: is.anything,
  onAnswer: is.function,
  idempotent: is.boolean,
  hedge: (value, name) => (typeof value === 'boolean' ? null : aBudget(value, name)),
};

/** One list for all operations, because callers pass the same options to several. */
const OPERATION: OptionRules = { ...ASK, sample: is.integer(0), stages: is.listOf(is.string) };

/** Accepts any number. One that matches no agent, sector or job is handled like any other unknown one. */
export const aNumber: OptionRule = is.rule('a number', (value) => typeof value === 'number');

export const anAgentList: OptionRule = is.rule(
  'a list of agent numbers',
  (value) =>
    value instanceof Uint32Array || (Array.isArray(value) && value.length <= AGENTS_MAX && value.every(Number.isInteger)),
);

export function checkMeshOptions(options: MeshOptions): void {
  checkOptions<MeshOptions>('openMesh', options, MESH);
}

export function checkOperation(method: string, text: unknown, options: unknown): void {
  checkArgument(`mesh.${method}`, 'text', text, is.string);
  checkOptions(`mesh.${method}`, options, OPERATION);
  const { hedge = false, idempotent = false, at, data } = options as AskOptions;
  const reject = (why: string): never => {
    throw new InvalidOptionError(`mesh.${method}: ${why}`);
  };
  if (hedge !== false && (method !== 'ask' || at !== undefined)) reject('hedge is only for ask without a target time');
  if (hedge !== false && !idempotent) reject('hedge asks some questions twice, so it requires idempotent: true');
  if (data === undefined) return;
  if (method === 'broadcast') reject('data is not kept for agents that restart; put it into the text as JSON');
  let json: string | undefined;
  try {
    json = JSON.stringify(data);
  } catch (error) {
    reject(`data must be a JSON value: ${errorMessage(error)}`);
  }
  if (json === undefined) reject('data must be a JSON value');
}
