/**
 * The findings of `skein doctor` about the self-hosted servers of the model agents in skein.yaml.
 */
import type { AgentChoice } from '../../features/runs/types.ts';
import {
  chooseModel,
  DEFAULT_MODEL_OPTIONS,
  OPENAI_COMPATIBLE,
} from '../../features/runs/agents/io/model/model-config.ts';
import {
  reportServer,
  withServerFacts,
} from '../../features/runs/agents/io/model/server-report.ts';
import type { Finding } from './doctor.ts';

/** A problem is only a warning, because runs with other agents can still start. */
export async function examineModels(
  agents: readonly AgentChoice[],
  cwd: string,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { name, spec, model = DEFAULT_MODEL_OPTIONS } of agents) {
    if (!spec.startsWith(`model:${OPENAI_COMPATIBLE}/`)) continue;
    const chosen = chooseModel(name, spec, model, { cwd, env: process.env });
    const report = chosen.ok
      ? reportServer(await withServerFacts(chosen.model, process.env[chosen.model.keyFrom]))
      : chosen;
    const { what, next } = report ?? {
      what: `no llama.cpp, Ollama or vLLM answers at ${model.baseUrl}`,
      next:
        model.context?.window === undefined
          ? 'start the server, or set context.window for one of another kind'
          : '',
    };
    findings.push({ about: name, state: next === '' ? 'fit' : 'less', what, next });
  }
  return findings;
}
