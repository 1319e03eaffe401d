import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { connectFleet } from '../../../../src/entry/fleet.ts';
import { backUp } from '../../../../src/operations/backup/backup.ts';
import { restore } from '../../../../src/operations/backup/restore.ts';
import { backlogTests, Job, shop } from '../backlog.ts';
import { embeddedPlace, runCli } from '../places.ts';
import { newHome, opened } from '../running-fleets.ts';

describe('the queue of messages sent while an embedded fleet is down', () => {
  backlogTests(embeddedPlace);

  it("works before the fleet's first start, is private to its owner, and is included in a backup", async () => {
    const [top, copy, file] = [newHome(), newHome(), join(newHome(), 'backup')];
    const home = join(top, '.skein');
    await expect(connectFleet({ home, queueWhenDown: true })).rejects.toThrow('requires name');
    const client = await connectFleet({ home, name: 'shop', queueWhenDown: true, timeoutMs: 0 });
    const { id } = await client.send(Job, { n: 'kept' });
    await expect(client.call(Job, { n: 'never' })).rejects.toMatchObject({ code: 'closed' });
    for (const path of readdirSync(home, { recursive: true })) {
      expect(statSync(join(home, path)).mode & 0o077).toBe(0);
    }
    for (const command of ['status', 'dlq']) {
      expect((await runCli([command, '--home', home])).out).not.toMatch(/ENOENT|unable to open/);
    }

    const written = await backUp(top, { file, passphrase: null, version: '0', onStep() {} });
    expect(written).toMatchObject({ ok: true, value: { left: [] } });
    expect(
      await restore(copy, { file, replace: false, passphrase: null, onStep() {} }),
    ).toMatchObject({ ok: true });
    const handled = [];
    const app = await opened(shop(handled), { home: join(copy, '.skein') });
    await app.settled();
    expect(await app.result(id)).toBe('kept');
    expect(handled).toEqual(['kept']);
  });
});
