/** Gives an agent's program its own services, and tells the agent of them. A model agent's commands get theirs one by one. */
import type { work } from '../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../runtime/embedded/index.ts';
import { agentJob, agentServicesText, withJob } from '../checks/io/index.ts';

export function withAgentServices(payload: work.AgentPayload, io: ActivityIo): ActivityIo {
  const job = programJob(payload);
  if (job === undefined) return io;
  return { ...io, exec: withJob(io.exec, { ...job, before: [] }, { root: payload.workspace, isOptional: true }) };
}

export function withServicesText(payload: work.AgentPayload): work.AgentPayload {
  const job = programJob(payload);
  return job === undefined ? payload : { ...payload, servicesText: agentServicesText(job) };
}

/** A goal's own program runs no application. */
function programJob({ agent, services }: work.AgentPayload): work.CheckJob | undefined {
  return agent.kind === 'model' || agent.kind === 'recorded' || agent.only !== null ? undefined : services && agentJob(services);
}
