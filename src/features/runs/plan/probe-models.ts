/**
 * Adds what the servers of model agents report to their specs, so that all tasks of a run get a map
 * of the same size.
 */
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { modelToArgv, parseModelArgv } from '../agents/io/model/model-config.ts';
import { reportServer, withServerFacts } from '../agents/io/model/server-report.ts';

/** Refuses a server whose window fits no task. */
export async function probeAgent(agent: work.AgentSpec): Promise<Outcome<work.AgentSpec>> {
  const configured = agent.kind === 'model' ? parseModelArgv(agent.argv) : null;
  if (configured === null) return { ok: true, value: agent };

  const model = await withServerFacts(configured, process.env[configured.keyFrom]);
  const report = reportServer(model);
  if (report?.state === 'missing') {
    return refuse({
      kind: 'missing',
      what: `agent ${agent.name}: ${report.what}`,
      next: report.next,
    });
  }
  return { ok: true, value: { ...agent, argv: modelToArgv(model) } };
}

export function modelAgentNotes(
  { kind, name, argv }: work.AgentSpec,
  sandbox: work.RunSpec['sandbox'],
): string[] {
  const model = kind === 'model' ? parseModelArgv(argv) : null;
  const report = model && reportServer(model);
  return [
    ...(report === null
      ? []
      : [`agent ${name}: ${report.what}${report.next && `: ${report.next}`}`]),
    ...(model?.shell === true && sandbox !== 'full'
      ? [`agent ${name} gets no shell, because that needs the full sandbox`]
      : []),
  ];
}
