/**
 * Deleted chats and revocations across a restore, wherever the fleet runs. `backUp(place)` resolves
 * with a function that restores the backup, and resolves with the place and the options with which
 * to open it. That function takes the file of `forget --list` for a restore into an empty state
 * directory, and otherwise keeps the old one.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { chatStore } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { expect, it } from 'vitest';
import { lines } from './llm/chat-client.ts';
import { modelServer, shop } from './llm/model-server.ts';
import { SDKS } from './llm/sdks.ts';
import { exchanges, TOOLS } from './llm/stored-chats.ts';
import { runCli } from './places.ts';
import { privateKey } from '../../../src/features/fleet/engine/core/index.ts';
import { newHome } from './running-fleets.ts';

export async function chatFleet(options = {}) {
  const { url, requests } = await modelServer(shop);
  const support = Object.values(SDKS)[0].chatAgent(url, TOOLS, options);
  return {
    support,
    definition: fleet({ name: 'shop', agents: [support] }),
    say: (app, chat, text) => app.forUser('ann').call(support.contract, { chat, text }),
    prompt: () => JSON.stringify(requests.at(-1).messages),
  };
}

export async function saveList(flags) {
  const { code, out, err } = await runCli(['forget', '--list', ...flags]);
  const file = join(newHome(), 'erasures.json');
  writeFileSync(file, out);
  return { code, out, err, file };
}

export function restoredDataTests(newPlace, backUp) {
  it.each(['the list', 'the old state directory'])(
    '%s keeps chats deleted and tokens revoked',
    async (from) => {
      // In a group, only the chats of a page are a user's own.
      const { definition, support, prompt } = await chatFleet({ group: true });
      const own = (chat, text) => ({
        chat: privateKey(support.contract.type, 'ann', chat),
        skeinThread: chat,
        user: 'ann',
        text,
      });
      const say = (app, chat, text) => app.call(support.contract, own(chat, text));
      const inRoom = (app, user, text) => app.call(support.contract, { chat: 'room', user, text });
      const place = await newPlace();
      const first = await place.open(definition);
      await say(first, 'reused', 'Quixobar');
      await chatStore(first, support).delete('ann', 'reused');
      await say(first, 'reused', 'anew');
      await say(first, 'main', 'Quixobar');
      await first.send(support.contract, own('main', 'refund Quixobar'));
      await expect.poll(() => first.approvals()).toHaveLength(1);
      await inRoom(first, 'ann', 'apple');
      await inRoom(first, 'bob', 'banana');
      const token = await first.createMemberToken({ members: ['kiosk-1'] });
      const restore = await backUp(place);
      for (const chat of ['main', 'room']) {
        expect(await chatStore(first, support).delete('ann', chat)).toBe(true);
      }
      const revoked = await first.mesh.revoke([token.id]);
      await first.close();
      const list = await saveList(place.flags);
      expect(list.code).toBe(0);
      expect(list.out.match(/Quixobar|"ann"|room|main/)).toBeNull();

      const { restored, options } = await restore(from === 'the list' ? list.file : null);
      const app = await restored.open(definition, options);
      const chats = chatStore(app, support);
      expect(await chats.messages('ann', 'main')).toEqual([]);
      expect(await app.approvals()).toEqual([]);
      expect(lines(await chats.messages('ann', 'reused'))).toEqual(exchanges('anew'));
      expect(JSON.stringify(await app.exportUser('ann')).match(/.{200}Quixobar/g)).toBeNull();
      await inRoom(app, 'bob', 'again');
      expect(prompt().match(/apple|banana/g)).toEqual(['banana', 'banana']);
      // A repeated revocation returns the time of the first.
      expect(await app.mesh.revoke([token.id])).toEqual(revoked);

      await say(app, 'main', 'later');
      expect(await runCli(['forget', '--apply', list.file, ...restored.flags])).toMatchObject({
        code: 0,
      });
      await say(app, 'main', 'still');
      expect(prompt().match(/Quixobar|later/g)).toEqual(['later', 'later']);
    },
  );
}
