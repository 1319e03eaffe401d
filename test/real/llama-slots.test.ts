/** The tokens that a real llama-server processes for model agents that share a prefix. */
import { describe, expect, it } from 'vitest';
import { replayAgents } from '../../bench/context/agents.ts';
import { hasLlamaServer, withLlamaServer } from '../../examples/cost/llama-server.ts';
import { withoutSharing } from '../../examples/cost/record-run.ts';

function conversation(task) {
  const messages = [
    { role: 'system', content: `Work.\n\n${' export const'.repeat(500)}` },
    { role: 'user', content: `${task}${' import type'.repeat(15)}` },
  ];
  return Array.from({ length: 6 + (task % 3) }, () => {
    const request = { messages: [...messages] };
    messages.push(
      { role: 'assistant', content: 'read' },
      { role: 'user', content: ' return value'.repeat(20) },
    );
    return request;
  });
}

describe.skipIf(!hasLlamaServer())('a shared prefix on llama-server', { timeout: 300_000 }, () => {
  it.each(
    [
      { flags: '', tasks: 4, agents: 4, ratio: 1.1 },
      { flags: '', tasks: 4, agents: 4, ratio: 1.1, overlaps: true },
      { flags: '', tasks: 6, agents: 6, ratio: 1.1, overlaps: true },
      { flags: '--parallel 1 --cache-ram 0', tasks: 4, agents: 4, ratio: 1 },
      { flags: '', tasks: 12, agents: 4, ratio: 0.6 },
      { flags: '', tasks: 4, agents: 1, ratio: 0.6 },
      { flags: '--parallel 4', tasks: 4, agents: 4, ratio: 1.1 },
      { flags: '--parallel 1', tasks: 4, agents: 4, ratio: 1.1 },
      { flags: '--parallel 1 --slot-prompt-similarity 0', tasks: 4, agents: 4, ratio: 0.6 },
    ].map((row) => ({ overlaps: false, ...row })),
  )(
    'lets $agents agents with $tasks tasks process at most $ratio times the unshared tokens (flags: $flags, overlap: $overlaps)',
    async ({ flags, tasks, agents, ratio, overlaps }) => {
      const measure = async (shares) => {
        const all = Array.from({ length: tasks }, (_, task) =>
          conversation(task).map((request) => (shares ? request : withoutSharing(request))),
        );
        const replay = (server) => replayAgents(server, all, { agents, shares, overlaps });
        return (await withLlamaServer(flags.split(' ').filter(Boolean), replay)).processed;
      };
      expect((await measure(true)) / (await measure(false))).toBeLessThan(ratio);
    },
  );
});
