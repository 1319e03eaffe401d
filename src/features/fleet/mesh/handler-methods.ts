/**
 * Implements `ctx.act`, `ctx.cascade`, `ctx.gather` and `ctx.delegate`, with which a handler starts
 * an operation of the mesh. Each is a call of the system agent `skein-mesh`, so the handler is
 * suspended like any other caller, while that agent runs the operation under an id that is the same
 * in every attempt.
 */
import {
  checkArgument,
  checkOptions,
  type Id,
  is,
  type OptionRules,
  sha256Hex,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { aContract, type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import type { GatherResult } from '../../../platform/gather-types.ts';
import { anAction, Delegate } from '../engine/definition/member-rules.ts';
import { findInvalidReserve } from '../engine/core/limits/budgets.ts';
import { MESH_AGENT, MESH_TYPE } from '../engine/core/plan.ts';
import type { Agent, AgentContext } from '../engine/index.ts';
import { agent, NonRetryableError } from '../engine/definition/agent.ts';
import { runServices } from '../engine/execution/context-services.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { GATHER_RULES } from './gather/gather-options.ts';
import type { ExternalResult } from '../keys/external-result.ts';
import { handlerOperationId } from '../names.ts';
import { ACT_RULES, CASCADE_RULES } from './requests.ts';
import { runPipeline, someStages } from './routing/pipeline.ts';
import type { ActResult, CascadeResult } from './types.ts';
import type { MeshDelegateResult } from './verb-types.ts';
import { parseGivenData } from '../engine/storage/data-hash.ts';
import { withWork, WORK_KEY_PREFIX } from '../engine/execution/work-ids.ts';

/**
 * An operation that finds no members is retried up to this many attempts, because after a restart
 * the members in other processes need a moment to reconnect.
 */
const ATTEMPTS_WITHOUT_MEMBERS = 5;
const FINAL_CODES: ReadonlySet<string> = new Set([
  'invalid-data',
  'invalid-option',
  'conflict',
  'degraded',
]);
/** Why no member can take a task. Only a person can change that. */
const TASK_REFUSALS: ReadonlySet<string> = new Set(['denied', 'over-budget']);

interface Request {
  readonly kind: 'act' | 'cascade' | 'gather' | 'delegate';
  readonly type: string;
  readonly data: unknown;
  readonly options: unknown;
  /** The calling agent. `message` is the id of the message that it is handling. */
  readonly agent: string;
  readonly message: string;
}

export interface HandlerOperation extends Request {
  readonly id: string;
  readonly correlation: Id;
  readonly user: string | undefined;
  /** The accounts from which the agents that it asks spend, besides their own. */
  readonly payers: readonly string[] | undefined;
}

export interface HandlerMesh {
  /**
   * Runs the operation, or resumes it if its id has been run before. Aborting `signal` cancels the
   * operation only if the reason is a `CancelledError`.
   */
  run(operation: HandlerOperation, signal: AbortSignal): Promise<unknown>;
  /** Cancels whatever earlier calls of `run` have left unfinished for this operation. */
  abort(operation: HandlerOperation): Promise<void>;
  /**
   * Checks the result of an external agent against its key, and stores its signature. Absent in a
   * simulation.
   */
  acceptResult?(result: ExternalResult): Promise<void>;
}

/**
 * A request of the kind `keep` has its `data` as its result. That stores a user's data where their
 * export and erasure reach it.
 */
const MeshCall: Contract<Omit<Request, 'kind'> & { readonly kind: Request['kind'] | 'keep' }> =
  defineContract(
    MESH_TYPE,
    Type.Object({
      kind: Type.Union([
        Type.Literal('act'),
        Type.Literal('cascade'),
        Type.Literal('gather'),
        Type.Literal('delegate'),
        Type.Literal('keep'),
      ]),
      type: Type.String(),
      data: Type.Unknown(),
      options: Type.Unknown(),
      agent: Type.String(),
      message: Type.String(),
    }),
  );

/**
 * The contracts that handlers of this process have passed to `ctx.gather`, by `<agent> <type>`. A
 * contract cannot be stored in a message, so the gather looks it up here to validate answers.
 */
export const gatheredContracts: Map<string, Contract> = new Map();

const { members, labels, timeoutMs, priority, approvedBy } = ACT_RULES;
const RULES = {
  delegate: handlerOptionRules({
    members,
    labels,
    capability: is.text,
    stages: someStages,
    timeoutMs,
    priority,
    approvedBy,
  }),
  act: handlerOptionRules(ACT_RULES),
  cascade: handlerOptionRules(CASCADE_RULES),
  gather: handlerOptionRules({ ...GATHER_RULES, agreeOn: is.text }),
};

export function meshMethods(
  { call, message }: AgentContext,
  caller: string,
): Pick<AgentContext, Request['kind']> {
  const method =
    (kind: Request['kind']) =>
    async (contract: Contract, payload: unknown, given: object = {}): Promise<never> => {
      checkArgument(
        kind,
        'contract',
        contract,
        kind === 'act' || kind === 'cascade' ? anAction : aContract,
      );
      checkOptions(kind, given, RULES[kind]);
      const { type } = contract;
      const options =
        'at' in given && given.at instanceof Date ? { ...given, at: given.at.getTime() } : given;
      if (kind === 'gather') gatheredContracts.set(`${caller} ${type}`, contract);
      const request = { kind, type, data: payload, options, agent: caller, message: message.id };
      const parsed = parseGivenData(request, () => ({
        ...request,
        data: acceptPayload(payload, type, contract),
      }));
      const result = await call(withWork(MeshCall, { carries: contract }), parsed);
      // Validate again, because a gather that was resumed in a new process did not have the
      // contract.
      for (const { value, member } of (result as Partial<GatherResult> | null)?.answers ?? []) {
        if (contract.result?.check(value) === false) {
          contract.result.parse(value, `the answer of ${member}`);
        }
      }
      return result as never;
    };
  const delegate: AgentContext['delegate'] = async (text, options) => {
    checkArgument('delegate', 'task', text, is.text);
    const task = { text, from: caller, taskId: '' }; // the operation's id gives the task's
    if (options?.stages === undefined) return method('delegate')(Delegate, task, options);
    checkOptions('delegate', options, RULES.delegate);
    const { stages, ...common } = options;
    return runPipeline({ ...common, stages }, (capability, input) =>
      method('delegate')(Delegate, { ...task, ...input }, { ...common, capability }),
    );
  };
  return { act: method('act'), cascade: method('cascade'), gather: method('gather'), delegate };
}

export function meshAgent(mesh: HandlerMesh | undefined, partition: number): Agent {
  // The agent has no concurrency limit, because one could deadlock: an agent that answers a gather
  // may start a gather itself. It has no timeout either, because each operation has its own.
  const limits = {
    concurrency: Infinity,
    waitingMax: Infinity,
    timeoutMs: Infinity,
    maxAttempts: 100,
    breaker: false,
  } as const;
  return agent(MESH_AGENT, { offers: [MeshCall], ...limits }, async (request, ctx) => {
    const { kind, type } = request;
    if (kind === 'keep') return request.data;
    if (mesh === undefined) {
      throw new NonRetryableError(
        `a simulation has no members for ctx.${kind} of ${type}: answer it with the option onMesh`,
      );
    }
    const { id: messageId, workId, correlation, user } = ctx.message;
    // Choose the operation's id. If this call was cancelled and its caller is retried, the call
    // keeps its message id but gets a new idempotency key. A gather or a task should then run
    // again, so its id derives from the key. An action must never be repeated, so its id derives
    // from the work id or message id.
    const call =
      kind === 'gather' || kind === 'delegate'
        ? sha256Hex(ctx.idempotencyKey).slice(0, 32)
        : (workId ?? messageId);
    const id = handlerOperationId(
      { ...request, partition },
      workId === undefined ? call : WORK_KEY_PREFIX + call,
    );
    // Drop the option `reserve`: it reserves budget for the calling handler, and is not an option
    // of the operation.
    const { reserve: _, ...options } = request.options as Record<string, unknown>;
    const operation = {
      ...request,
      kind,
      options,
      id,
      correlation,
      user,
      payers: runServices(ctx)?.payers,
    };
    ctx.onAbort(`abort ${kind}`, () => mesh.abort(operation));
    const result = await ctx.step(kind, ({ signal }) =>
      mesh.run(operation, signal).catch((error: unknown) => {
        if (!(error instanceof SkeinError)) throw error;
        const isFinal =
          error.code === 'no-members'
            ? ctx.attempt >= ATTEMPTS_WITHOUT_MEMBERS
            : FINAL_CODES.has(error.code);
        throw isFinal || (kind === 'delegate' && TASK_REFUSALS.has(error.code))
          ? new NonRetryableError(error.message)
          : error;
      }),
    );
    await ctx.step(`${kind} ${type}`, () => summarize(result ?? {}), { ledger: true });
    return result;
  });
}

/** Summarizes a result for the ledger, without any payload data. */
function summarize({
  decision,
  counts,
  reached,
  answers,
  invited,
  completed,
  phases,
  outcome,
  member,
}: Partial<ActResult & CascadeResult & GatherResult & MeshDelegateResult>): unknown {
  const summary = {
    decision,
    reached,
    completed,
    committed: counts?.committed,
    answered: answers?.length,
    invited: counts?.invited ?? invited,
    phases: phases?.length,
    outcome,
    member,
  };
  return Object.fromEntries(Object.entries(summary).filter(([, value]) => value !== undefined));
}

/**
 * The option rules for a handler's call: without the options that a handler may not pass, and with
 * `reserve`.
 */
function handlerOptionRules(rules: object): OptionRules {
  return Object.fromEntries(
    Object.entries({ ...rules, reserve: findInvalidReserve }).filter(
      ([name]) => !['signal', 'idempotencyKey', 'local'].includes(name),
    ),
  );
}
