/** `skein watch` with the real Claude Code, whose provider fails for a while. */
import { expect, it } from 'vitest';
import { hasClaude, isolatedMachine } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';

it.skipIf(!hasClaude)(
  'a ticket with one attempt outlasts a 500 and a 401 from the model provider (needs root and the agent programs)',
  async () => {
    const files = {
      'skein.yaml':
        'watch: { tickets: tasks.md, seconds: 1 }\nchecks: [{ command: "true", kind: build }]\n',
      'tasks.md': '- [ ] Add a note\n',
    };
    const env = { CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: '1', CLAUDE_CODE_MAX_RETRIES: '0' };
    await using machine = await isolatedMachine({
      files,
      homeFiles: { '.claude/settings.json': JSON.stringify({ env }) },
    });
    const stop = new AbortController();
    const log = async () => (await machine.run(['cat', `${machine.home}/log`])).stdout;
    const logged = (text) => expect.poll(log, { timeout: 120_000, interval: 500 }).toContain(text);
    machine.model.script = () => ({ refuse: 'outage' });
    const service = machine.run(
      ['sh', '-c', 'exec skein watch --agent claude --max-attempts 1 > ~/log 2>&1'],
      stop.signal,
    );
    try {
      await logged('its provider is unavailable or overloaded');
      machine.model.script = () => ({ refuse: 'login' });
      await logged('run `claude` once and log in');
      machine.model.script = inOrder({ write: 'NOTES.md', content: 'A note\n' });
      await logged('"state":"in-review"');
      expect(
        (await log()).split('\n').filter((line) => line.includes('claude is paused')),
      ).toHaveLength(2);
    } finally {
      stop.abort();
      await service;
    }
  },
  300_000,
);
