/**
 * The faulty members of a PBFT group, acting together. They tell each replica something else, also
 * as primary and in view changes, and replay or forge what honest members sign.
 */
import { viewChangeText, voteText } from '../../../../src/features/memory/core/consensus/pbft.ts';

/**
 * Stands in for Ed25519. The adversary makes it only for its own members, and otherwise copies what
 * it has heard.
 */
export const signature = (member, text) => `${member} signs ${text}`;

export function equivocating({ random, size, quorum, faulty, honest, firstPrimary, values, send }) {
  const pick = (list) => list[random.below(list.length)];
  const activity = pick([0, 0.3, 1, 1]);
  const anyValue = () => (random.chance(0.1) ? 'never proposed' : pick(values));
  /** By text: the signatures of honest members. */
  const heard = new Map();
  const viewChanges = [];
  const certificates = [];

  const vote = (member, type, view, value) => ({
    type,
    view,
    value,
    signature: signature(member, voteText(type, view, value)),
  });

  /** With too few signatures, it is filled with repeated or forged ones, or left short. */
  function certificate(type, view, value) {
    const text = voteText(type, view, value);
    const votes = [...(heard.get(text) ?? []), ...faulty].map((member) => ({
      member,
      signature: signature(member, text),
    }));
    const trick = random.below(3);
    for (const member of honest) {
      if (trick > 0 && votes.length < quorum && !votes.some((each) => each.member === member)) {
        votes.push(trick === 1 ? votes[0] : { member, signature: 'forged' });
      }
    }
    return { view, value, votes };
  }

  function viewChange(member, view) {
    const invented = () => certificate('prepare', Math.max(0, view - random.below(3)), anyValue());
    const prepared = pick([
      () => null,
      () => null,
      () => pick([null, ...certificates]),
      invented,
    ])();
    return { member, view, prepared, signature: signature(member, viewChangeText(view, prepared)) };
  }

  /**
   * It prefers view changes that hide what was prepared, and may use those of other views, too few,
   * or altered ones.
   */
  function justification(view) {
    const trick = random.below(6);
    const usable = viewChanges.filter((each) => trick === 0 || each.view === view);
    const sorted = usable.toSorted((a, b) => (a.prepared?.view ?? -1) - (b.prepared?.view ?? -1));
    const distinct = sorted.filter(
      ({ member }, i) => sorted.findIndex((each) => each.member === member) === i,
    );
    const all = [...[...faulty].map((member) => viewChange(member, view)), ...distinct].slice(
      0,
      trick === 1 ? quorum - 1 : quorum,
    );
    return trick === 2 ? all.map((each) => Object.assign({}, each, { prepared: null })) : all;
  }

  /** View 0 needs no justification, so nothing that comes with it may be believed. */
  function unsigned() {
    const [view, prepared] = [
      pick([0, 1, 2 ** 48]),
      pick([null, { view: 0, value: anyValue(), votes: [] }]),
    ];
    return honest.map((member) => ({ member, view, prepared, signature: 'forged' }));
  }

  function lead(view, to) {
    const primary = (firstPrimary + view) % size;
    const member = faulty.has(primary) ? primary : pick([...faulty]);
    const prePrepare = vote(member, 'pre-prepare', view, anyValue());
    send(member, to, {
      ...prePrepare,
      viewChanges: view > 0 ? justification(view) : random.chance(0.1) ? unsigned() : [],
    });
  }

  function act(to, { type, view, value = anyValue() }) {
    for (const member of faulty) {
      if (type === 'view-change') {
        const { member: _, ...message } = viewChange(
          member,
          view + (random.chance(0.1) ? random.below(1000) : 0),
        );
        send(member, to, { type, ...message });
      } else {
        for (const phase of ['prepare', 'commit']) {
          send(member, to, vote(member, phase, view, random.chance(0.8) ? value : anyValue()));
        }
      }
    }
    if (random.chance(faulty.has((firstPrimary + view) % size) ? 0.8 : 0.1)) lead(view, to);
    if (faulty.has((firstPrimary + view + 1) % size) && random.chance(0.5)) lead(view + 1, to);
    if (random.chance(0.1)) {
      send(pick([...faulty]), to, {
        type: 'decided',
        commits: certificate(pick(['prepare', 'commit']), view, value),
      });
    }
  }

  return {
    begin() {
      for (const to of honest) if (random.chance(activity)) lead(0, to);
    },
    hear(from, message) {
      if (message.type === 'decided') return;
      if (message.type === 'view-change') {
        const { type: _, ...signed } = message;
        if (!viewChanges.some((each) => each.member === from && each.view === signed.view)) {
          viewChanges.push({ member: from, ...signed });
        }
        if (signed.prepared !== null) certificates.push(signed.prepared);
      } else {
        const text = voteText(message.type, message.view, message.value);
        heard.set(text, (heard.get(text) ?? new Set()).add(from));
      }
      for (const to of [from, pick(honest)]) if (random.chance(activity)) act(to, message);
    },
  };
}
