/**
 * What the `agentTool` of both SDKs shares: the schema that the model sees, and the call of the
 * fleet's agent.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { type Contract, isContract } from '../../../core/protocol/index.ts';
import type { RelayRequest } from '../engine/core/handlers/steps.ts';
import { threadMode } from '../engine/core/threads.ts';
import type { Agent } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/definition/context.ts';
import type { AddressedContract } from '../engine/operations/operations.ts';

/**
 * Marks a tool from `agentTool`. It is an enumerable field, so a spread copy of the tool has it
 * too.
 */
export const CALLS_AGENT: unique symbol = Symbol.for('skein.calls-agent');

/** The options of `agentTool`. */
export interface AgentToolOptions {
  /** Tells the model what the agent does, and when to call it. */
  readonly description: string;
  /**
   * Whether a person must approve each call of the agent. Its own tools ask for themselves.
   * Default: false.
   */
  readonly needsApproval?: boolean;
}

export interface SubAgent {
  /** The name of the contract. */
  readonly name: string;
  /** The JSON Schema of the tool's input, which is always an object. */
  readonly schema: ObjectSchema;
  /** Call it only in the tool's `execute`. */
  readonly call: (input: unknown) => Promise<unknown>;
}

interface ObjectSchema {
  readonly type?: unknown;
  readonly properties?: Readonly<Record<string, unknown>>;
  readonly required?: readonly string[];
}

interface Caller {
  readonly ctx: Pick<AgentContext, 'call' | 'message' | 'uuid'>;
  /** Undefined if the caller writes no stream. */
  readonly relay: RelayRequest | undefined;
}

const CHAT_SCHEMA: ObjectSchema = {
  type: 'object',
  properties: {
    text: { type: 'string', description: 'The task, with all that the agent needs to know' },
  },
  required: ['text'],
};

const callers = new AsyncLocalStorage<Caller>();

const aTarget = is.rule(
  'an agent, or a contract that an agent offers',
  (value) => isContract(value) || Array.isArray((value as Partial<Agent> | null)?.offers),
);

export function toSubAgent(target: Agent | Contract, options: AgentToolOptions): SubAgent {
  checkArgument('agentTool', 'agent', target, aTarget);
  checkOptions<AgentToolOptions>('agentTool', options, {
    description: is.required(is.text),
    needsApproval: is.boolean,
  });
  const contract = isContract(target) ? target : onlyOffer(target);
  const own = JSON.parse(JSON.stringify(contract.schema)) as ObjectSchema;
  const isChat = threadMode(contract) !== undefined;
  const isObject = own.type === 'object';

  // The model must choose neither the user, nor a chat whose history it would then read.
  const toData = (input: Readonly<Record<string, unknown>>, { ctx }: Caller): unknown => {
    if (isChat) return { chat: ctx.uuid(), text: input.text };
    if (!isObject) return input.input;
    if (contract.user === undefined) return input;
    const { [contract.user]: _chosen, ...data } = input;
    return ctx.message.user === undefined ? data : { ...data, [contract.user]: ctx.message.user };
  };
  const call = async (input: unknown): Promise<unknown> => {
    const caller = callers.getStore();
    if (caller === undefined) {
      throw new SkeinError(
        'not-in-step',
        `the agentTool of ${contract.name} works only under durable, durableRun or chatAgent`,
      );
    }
    const addressed: AddressedContract = {
      ...contract,
      hash: contract.hash,
      resultHash: contract.resultHash,
      relay: caller.relay,
    };
    return await caller.ctx.call(addressed, toData({ ...(input as object) }, caller));
  };

  if (isChat) return { name: contract.name, schema: CHAT_SCHEMA, call };
  const schema = isObject
    ? withoutField(own, contract.user)
    : { type: 'object', properties: { input: own }, required: ['input'] };
  return { name: contract.name, schema, call };
}

/** Runs a tool that may call an agent for `caller`. */
export function asCaller<T>(caller: Caller, tool: () => T): T {
  return callers.run(caller, tool);
}

function onlyOffer({ offers, plan }: Agent): Contract {
  const [contract] = offers;
  if (contract !== undefined && offers.length === 1) return contract;
  const advice = contract === undefined ? 'list one in its "offers"' : 'pass one of them';
  throw new InvalidOptionError(
    `agentTool: the agent ${plan.name} offers ${offers.length} contracts: ${advice}`,
  );
}

function withoutField(schema: ObjectSchema, field: string | undefined): ObjectSchema {
  if (field === undefined) return schema;
  const { [field]: _removed, ...properties } = schema.properties ?? {};
  return {
    ...schema,
    properties,
    required: (schema.required ?? []).filter((name) => name !== field),
  };
}
