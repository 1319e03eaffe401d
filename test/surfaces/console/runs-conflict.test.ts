// A ready task that conflicts with the user's branch is landed from its page.
import { expect, it } from 'vitest';
import { commit } from '../../features/runs/moving-main.ts';
import { entry, overlapping, TIMEOUT } from '../../features/runs/overlapping-tasks.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

it.skipIf(noChromium)(
  "with Chromium, landing one task of a run has its agent resolve a conflict, and leaves out the run's other task",
  TIMEOUT,
  async () => {
    const { top, together, script, show } = overlapping('console-conflict');
    await together({ a: entry('a'), b: `${entry('b')}; echo b > setting` });
    commit(top, { setting: 'mine\n' });
    script('merge', 'echo mine and b > setting');
    const api = await startApi({ cwd: top });
    const ui = await openConsole(api.urlAs('approver,operator'));
    try {
      await ui.goto('/runs/1/tasks/b');
      await ui.press('Land…');
      await ui.see(/b conflicts with .* in setting.*costs money/s, 'dialog[open]');
      await ui.checkScreen('runs-conflict');
      await ui.press('Land');
      await ui.see('landed', '.page-head');
      await ui.checkScreen('runs-conflict-landed');
      expect(show('HEAD:setting')).toBe('mine and b');
      expect(show('HEAD:CHANGES.md')).toBe('# Changes\n- b');
    } finally {
      await ui.close();
      await api.close();
    }
  },
);
