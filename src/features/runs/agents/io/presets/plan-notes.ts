/**
 * What a plan says about a preset: that it cannot run the tests here, and which of its calls the
 * cost limit misses.
 */
import type { work } from '../../../contracts/index.ts';
import { presetForAgent } from './preset-table.ts';

export function presetNotes(agent: work.AgentSpec, sandbox: work.RunSpec['sandbox']): string[] {
  return [...commandNotes(agent, sandbox), ...uncountedNotes(agent)];
}

function commandNotes(agent: work.AgentSpec, sandbox: work.RunSpec['sandbox']): string[] {
  if (sandbox === 'full') return [];
  const cannot = `agent ${agent.name} cannot run the tests or any other command, because there is no full sandbox`;
  if (agent.kind === 'acp') {
    return [`${cannot}, unless its own settings allow commands without asking`];
  }

  const preset = presetForAgent(agent);
  if (preset?.commands === undefined || preset.commands.allowedBy.test(agent.argv.join(' '))) {
    return [];
  }
  return [
    `${cannot}; to let it run them with all your permissions: --agent '${preset.name} ${preset.commands.allow}'`,
  ];
}

/** A flat price covers every call. */
function uncountedNotes(agent: work.AgentSpec): string[] {
  const calls = agent.attemptPrice === null ? presetForAgent(agent)?.uncountedCalls : undefined;
  return calls === undefined
    ? []
    : [
        `agent ${agent.name} does not report ${calls}, so they count towards no cost or token limit`,
      ];
}
