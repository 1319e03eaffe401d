// Proving what members replied, for any place of a fleet.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { cli, expectVerified } from '../erasure.ts';
import { runCli } from '../places.ts';
import { newHome } from '../running-fleets.ts';
import { joined, Switch, Vote } from './meshes.ts';

const Poll = defineContract('poll', Type.Object({ who: Type.String() }), { user: 'who' });
const lead = agent('lead', { offers: [Poll] }, async (_, ctx) => (await ctx.gather(Vote, {})).id);

/** Checks a proof against its own `keys`. */
export async function checkSender(proof, sender, ...flags) {
  const [file, keys] = [join(newHome(), 'proof'), join(newHome(), 'keys')];
  writeFileSync(file, JSON.stringify(proof));
  writeFileSync(keys, proof.keys.join('\n'));
  const { code, out } = await runCli([
    'proof',
    '--check',
    file,
    '--keys',
    keys,
    '--sender',
    sender,
    ...flags,
  ]);
  return { code, ...JSON.parse(out) };
}

/** `nodes` has null for an embedded fleet. */
export function memberProofTest(newPlace, nodes) {
  it("a proof signed by a node shows each member's action outcome and gather answer, until the requesting user is erased", async ({
    annotate,
  }) => {
    await annotate('runs an action, two gathers and an erasure');
    const place = await newPlace();
    const apps = [];
    for (const [i, node] of nodes.entries()) {
      apps.push(
        await place.open(fleet({ name: 'edge', agents: [lead] }), node === null ? {} : { node }),
      );
      await joined(apps[i], {
        members: [`m${i}`, `other${i}`],
        actions: [Switch],
        offers: [Vote],
        answer: (_, { member }) => `${member} agrees`,
        prepare: (_, { member }) => (member === 'm0' ? Promise.reject(new Error('no')) : null),
        commit() {},
      });
    }
    const [app] = apps;
    const prove = async (id) => {
      await expect
        .poll(async () => (await cli(place, 'proof', id)).reports?.length, { timeout: 60_000 })
        .toBe(nodes.length);
      return JSON.parse((await cli(place, 'proof', id)).out);
    };
    const last = `other${nodes.length - 1}`;

    const acted = await prove(
      (await app.mesh.act(Switch, { version: 1 }, { outcomes: 'exceptions' })).id,
    );
    expect(acted.keys).toHaveLength(nodes.length);
    expect(await checkSender(acted, 'm0')).toMatchObject({
      code: 0,
      sent: [{ kind: 'outcome', type: Switch.type, data: 'failed' }],
    });
    const [{ data, signedBy }] = (await checkSender(acted, last)).sent;
    expect(data).toBe('aborted');
    expect(
      (await checkSender({ ...acted, keys: acted.keys.filter((key) => key !== signedBy) }, last))
        .code,
    ).toBe(1);
    expect(
      await checkSender(JSON.parse(JSON.stringify(acted).replace('failed', 'committed')), 'm0'),
    ).toMatchObject({
      sound: false,
    });

    const gathered = await prove((await app.mesh.gather(Vote, {})).id);
    for (const [answer, code] of [
      [`"${last} agrees"`, 0],
      ['"m0 agrees"', 1],
      ['no JSON', 2],
    ]) {
      expect((await checkSender(gathered, last, '--answer', answer)).code).toBe(code);
    }

    const id = await app.call(Poll, { who: 'ann' }, { id: 'poll' });
    await prove(id);
    if (nodes.length === 1) await app.close(); // which signs the ledger
    expect((await checkSender(await prove('poll'), last)).sent).toMatchObject([
      { kind: 'answer', id },
    ]);
    await cli(place, 'forget', '--user', 'ann');
    expect(await cli(place, 'proof', id)).toMatchObject({ code: 1, reports: [] });
    await expectVerified(place);
  }, 180_000);
}
