import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { chatStore } from 'skein/ai-sdk';
import { describe, expect, it } from 'vitest';
import { KeyState } from '../../../src/features/fleet/keys/key-state.ts';
import {
  findRevocations,
  missingRevocationRows,
} from '../../../src/features/fleet/users/revocations.ts';
import { embeddedPlace, runCli } from './places.ts';
import { chatFleet, restoredDataTests, saveList } from './restored-data.ts';
import { newHome } from './running-fleets.ts';

async function backUp(place) {
  const file = join(newHome(), 'night.backup');
  expect(await runCli(['backup', file, ...place.flags])).toMatchObject({ code: 0 });
  return file;
}

describe('a restored embedded fleet', { timeout: 120_000 }, () => {
  restoredDataTests(embeddedPlace, async (place) => {
    const file = await backUp(place);
    return async (list) => {
      const restored = list === null ? place : embeddedPlace();
      const result = await runCli(['restore', file, '--replace', ...restored.flags]);
      const { out } =
        list === null ? result : await runCli(['forget', '--apply', list, ...restored.flags]);
      // One chat has an open turn.
      expect(out.match(/next start deletes a chat/), out).not.toBeNull();
      return { restored };
    };
  });

  it("reapplies a saved list of erasures while it runs, but keeps a newer chat that reuses a deleted chat's id", async () => {
    const { definition, support, say, prompt } = await chatFleet();
    const place = embeddedPlace();
    const first = await place.open(definition);
    const file = await backUp(place);
    await say(first, 'main', 'Quixobar');
    await chatStore(first, support).delete('ann', 'main');
    const { id } = await first.createMemberToken({ members: ['kiosk-1'] });
    await first.mesh.revoke([id]);
    const list = await saveList(place.flags);
    await first.close();
    const restored = embeddedPlace();
    await runCli(['restore', file, ...restored.flags]);
    await runCli(['forget', '--none', ...restored.flags]);
    const app = await restored.open(definition);
    await say(app, 'main', 'later');
    const apply = () => runCli(['forget', '--apply', list.file, ...restored.flags]);
    expect(await apply()).toMatchObject({ code: 0 });
    await say(app, 'main', 'still');
    expect(prompt()).toContain('later');
    expect(JSON.parse((await saveList(restored.flags)).out).revocations).toMatchObject([
      { key: id },
    ]);
    for (const field of ['ids', 'states', 'chat', 'key', 'members']) {
      writeFileSync(list.file, list.out.replace(`"${field}":`, `"${field}":7,"other":`));
      expect((await apply()).code, field).toBe(2);
    }
    expect((await runCli(['forget', '--none', ...restored.flags])).code).toBe(2);
  });

  it("reapplies a key revocation to the member's earlier keys too, even if the backup lacks that member", () => {
    const notes = findRevocations([
      ['key/first', { ended: 'rotated', at: 2, next: 'second' }],
      ['key/second', { ended: 'rotated', at: 3, next: 'third' }],
      ['key/third', { ended: 'revoked', at: 5 }],
      ['key/unrelated', { ended: 'rotated', at: 3, next: 'valid' }],
      ['name/kiosk', { key: 'third', since: 3 }],
    ]);
    for (const backup of [[], [['name/kiosk', { key: 'first', since: 1 }]]]) {
      const rows = [...backup, ...missingRevocationRows(backup, notes)];
      const state = new KeyState();
      for (const row of rows) state.apply(row);
      expect(['first', 'third', 'unrelated'].map((key) => state.revokedAt(key))).toEqual([
        5,
        5,
        null,
      ]);
      expect([4, 6].map((issuedAt) => state.refuseName('kiosk', 'new', issuedAt))).toEqual([
        'key-revoked',
        null,
      ]);
      expect(missingRevocationRows(rows, notes)).toEqual([]);
    }
  });
});
