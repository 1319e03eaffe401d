/** Adapts a fleet's memory to the `AgentMemory` interface that the coding agents of a run use. */
import { fleetServices } from '../../features/fleet/calls/handler-services.ts';
import type { Caller } from '../../features/fleet/memory/context-methods.ts';
import { agentAddress } from '../../features/fleet/names.ts';
import type { AgentContext } from '../../features/fleet/engine/index.ts';
import type { AgentMemory } from '../../features/runs/index.ts';

/** Returns null outside a fleet, where a run uses the memory of its repository. */
export function fleetMemory(
  ctx: Pick<AgentContext, 'message' | 'runtime'>,
  signal: AbortSignal,
): AgentMemory | null {
  const services = fleetServices(ctx);
  if (services === undefined) return null;

  const { name: fleet, memory } = services;
  const store = memory.of?.(agentAddress(fleet, ctx.runtime.name)) ?? memory;
  const { correlation, id, time, user } = ctx.message;
  const buildCaller = (path: string, idempotencyKey: string): Caller => ({
    agent: `agent:${fleet}/${path}`,
    userKey: user,
    correlation,
    idempotencyKey,
    signal,
  });

  return {
    async recall(request, reader, accepts) {
      const matches = await store.search(request, { ...buildCaller(reader, id), accepts });
      return {
        found: matches
          .flatMap((match) => store.read(match.id) ?? [])
          .map((record) => ({ ...record, why: '' })),
        gaps: [],
      };
    },
    // What an agent learns from an end user's task may quote that user, so it is kept in the
    // private `instance` scope.
    learn: (request, author, key) =>
      store.learn(
        user === undefined ? request : { ...request, scope: 'instance' },
        buildCaller(author, key),
        time,
      ),
  };
}
