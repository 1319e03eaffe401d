/**
 * Translates a fleet definition into the options of a flow, the engine that runs it: the user's
 * agents, the built-in system agents, and the extra methods of a handler's context (memory, calls,
 * mesh, feature flags). Does no I/O.
 */
import { parseExactJson } from '../../core/kernel/exact-json.ts';
import { type Contract, defineContract, Type } from '../../core/protocol/index.ts';
import { type Agent, agent as defineAgent, NonRetryableError } from './engine/definition/agent.ts';
import { backlogAgent, RefusedMessage } from './backlog/refused-message.ts';
import { callbackMethod } from './calls/callback-url.ts';
import { flagMethod } from './flags/read.ts';
import { agentAddress, connectorName, partitionHost } from './names.ts';
import { Learn, memoryAgent, memoryMethods, userMemory } from './memory/context-methods.ts';
import { callAgent, callMethods } from './calls/remote-calls.ts';
import { ClockReport, scheduleAgent } from './schedules/schedules.ts';
import { schedulableContracts, storedSchedulesAgent } from './schedules/stored-schedules.ts';
import { signApproval } from './calls/order-approvals.ts';
import type { FleetHandlerServices } from './calls/handler-services.ts';
import { toolAgent } from './calls/tool-calls.ts';
import { RefusedOutput } from './topics/refused-output.ts';
import type { ComposedFleet, FleetDefinition, FleetServices, ShardSupport } from './types.ts';
import type { SharedFlowOptions } from './engine/flow.ts';
import { meshAgent, meshMethods } from './mesh/handler-methods.ts';
import { withWork } from './engine/execution/work-ids.ts';

interface FleetParts extends Omit<
  FleetDefinition,
  | 'compose'
  | 'open'
  | 'replay'
  | 'memoryOptions'
  | 'hasBudget'
  | 'expiresOutputs'
  | 'closeResources'
> {
  readonly shared: SharedFlowOptions;
}

/**
 * Every agent that is defined with `shard()` has hooks in its `shard` property, and this returns
 * them. The hook `broker` creates the system agent that assigns requests to the best bidder.
 */
export function findShardSupport(agents: FleetDefinition['agents']): ShardSupport[] {
  return agents.flatMap((agent) => (agent as { readonly shard?: ShardSupport }).shard ?? []);
}

/**
 * A record from a source (a Kafka topic or NATS subject) that does not match its contract. `text`
 * is empty if the record was not kept as JSON. `record` has its key and headers and, without
 * `text`, its bytes, if those were kept.
 */
export const InvalidRecord: Contract<{
  type: string;
  problem: string;
  text: string;
  record?: string;
}> = defineContract(
  'skein.event.invalid-record.v1',
  Type.Object({
    type: Type.String(),
    problem: Type.String(),
    text: Type.String(),
    record: Type.Optional(Type.String()),
  }),
);

/**
 * The system agent that turns an invalid record into a dead letter. If the contract or `decode` is
 * later changed to accept it, retrying the dead letter delivers it.
 */
function sourceAgent(sources: FleetDefinition['sources']): Agent {
  const contracts = new Map(sources.map(({ contract }) => [contract.type, contract]));
  return defineAgent(
    'skein-source',
    { inputs: [InvalidRecord], outputs: [...contracts.values()], breaker: false },
    async ({ type, problem, text, record }, ctx) => {
      try {
        const data =
          record === undefined
            ? parseExactJson(text)
            : await (await import('./topics/decode.ts')).decodePacked(sources, record, text);
        if (data !== undefined) {
          ctx.emit(withWork(contracts.get(type)!, { workId: ctx.message.workId }), data);
        }
      } catch {
        throw new NonRetryableError(problem);
      }
    },
  );
}

/**
 * The system agent that offers a refused output to the broker again, and makes it a dead letter if
 * it is still refused. So retrying the letter publishes it. During an outage it waits, as the sink
 * does.
 */
function sinkAgent(parts: FleetParts, hasTopics: boolean): Agent {
  return defineAgent(
    'skein-sink',
    { inputs: [RefusedOutput], maxAttempts: Infinity, breaker: false },
    async (refused, ctx) => {
      if (!hasTopics) throw new NonRetryableError(refused.problem);
      await (await import('./topics/sink.ts')).republish(parts, refused, ctx.signal);
    },
  );
}

export function composeFleet(parts: FleetParts, services: FleetServices): ComposedFleet {
  const { memory, remote, flags, mesh, partition = 0 } = services;
  const { name, agents, inputs, outputs, timetables, policy, shared } = parts;
  const offered = new Set(parts.offers.map(({ type }) => type));
  const [shards] = findShardSupport(agents);
  const broker = shards?.broker(name, agents, services);
  // The memory's agent writes what handlers have learned. It is listed first so that it starts
  // first: a message that becomes ready in the same commit can then recall what was just learned.
  const system = [
    memoryAgent(memory),
    callAgent(remote),
    toolAgent(),
    ...(parts.sources.length > 0 ? [sourceAgent(parts.sources)] : []),
    ...(parts.sinks.length > 0 ? [sinkAgent(parts, services.hasTopics === true)] : []),
    meshAgent(mesh, partition),
    ...(broker === undefined ? [] : [broker]),
    ...(timetables.length > 0 ? [scheduleAgent(name, timetables, services.warn)] : []),
    storedSchedulesAgent(name, schedulableContracts(parts), services.warn),
    backlogAgent(services.sendQueued),
  ];
  // Besides the user's inputs, the flow accepts the current time for its schedules, invalid records
  // from its sources, the outputs that its sinks could not publish, and the queued messages that it
  // has refused.
  const accepted = [
    ...inputs,
    ...(timetables.length > 0 ? [ClockReport] : []),
    ...(parts.sources.length > 0 ? [InvalidRecord] : []),
    ...(parts.sinks.length > 0 ? [RefusedOutput] : []),
    RefusedMessage,
  ];
  const handlerServices: FleetHandlerServices = {
    ...services,
    name,
    signApproval,
    userMemory: ({ message, runtime }) =>
      userMemory(memory, message, agentAddress(name, runtime.name)),
    methods(ctx, agent, beforeCommit) {
      const address = agentAddress(name, agent.name);
      return {
        ...memoryMethods(memory, ctx, address, beforeCommit),
        ...callMethods(remote, offered, ctx, address),
        ...meshMethods(ctx, agent.name),
        callback: callbackMethod(name, ctx),
        ...flagMethod(parts.flags, flags, ctx, agent),
      };
    },
  };
  return {
    options: {
      ...shared,
      name: partitionHost(name, 0),
      agents: [...system, ...(shards?.attach(name, agents, services) ?? agents)],
      inputs: accepted,
      outputs,
    },
    internals: {
      fleet: name,
      idleStateMs: parts.idleStateMs,
      ...(timetables.length > 0 && { schedules: timetables.map(({ outline }) => outline) }),
      // Every agent may emit `Learn`, the message behind `ctx.learn`, without declaring it.
      systemOutputs: [Learn],
      sinks: parts.sinks.map((sink) => connectorName(name, 'sink', sink)),
      // The fleet's own policy applies in addition to the active one.
      ...(policy === undefined ? {} : { restriction: policy }),
      services: handlerServices,
    },
  };
}
