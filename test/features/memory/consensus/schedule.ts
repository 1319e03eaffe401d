/**
 * Runs one seeded schedule of a consensus protocol in virtual time. First the network loses,
 * repeats, delays and partitions, and replicas crash and restart from what they saved. Then it
 * heals, and every honest replica that runs must decide.
 */
import { seededRandom } from '../../../../src/core/kernel/index.ts';

const HEALED_MS = 120_000;
const VALUES = ['a', 'b', 'c'];

/**
 * `protocol` has `sizes`, `types` of messages with the `last` one before a decision,
 * `quorum(size)`, `create(environment, saved)`, and with faulty members `faulty(size)` and
 * `adversary(world)`. Returns the violation, or null, and what the schedule contained.
 */
export function runSchedule(protocol, seed) {
  const random = seededRandom(`consensus ${seed}`);
  const pick = (list) => list[random.below(list.length)];
  const size = pick(protocol.sizes);
  const quorum = protocol.quorum(size);
  const members = Array.from({ length: size }, (_, i) => i);
  const faulty = new Set(members.slice(0, protocol.faulty?.(size) ?? 0));
  const honest = members.filter((each) => !faulty.has(each));
  const firstPrimary = random.below(size);
  const healsAt = 2000 + random.below(12_000);
  const [loss, delayMax, faultEvery] = [
    pick([0, 0.05, 0.3]),
    pick([5, 80, 600]),
    pick([30, 300, 1500]),
  ];
  const fragility = pick([0, 0.03, 0.15]);
  const repetition = pick([0, 0.05, 0.5]);
  const seen = {
    crashes: 0,
    partitions: 0,
    messages: 0,
    view: 0,
    hasFaultyPrimary: faulty.has(firstPrimary),
  };

  const events = [];
  let now = 0;
  const at = (time, run) => {
    let i = events.length;
    while (i > 0 && events[i - 1].time <= time) i--;
    events.splice(i, 0, { time, run });
  };

  let sides = members.map(() => 0);
  /**
   * By receiver: the message types that do not reach it. Losing one phase leaves replicas in the
   * states that are hard to recover.
   */
  let muted = members.map(() => new Set());
  /**
   * If set, only this replica can learn a decision, so the others must recover its value. It
   * changes with each fault.
   */
  let learner = random.chance(0.6) ? pick(honest) : null;
  const isHidden = (to, type) =>
    learner !== null &&
    !faulty.has(to) &&
    (type === 'decided' || (type === protocol.last && to !== learner));
  const send = (from, to, message) => {
    seen.messages += 1;
    const isHealed = now >= healsAt;
    const isCut = !faulty.has(from) && !faulty.has(to) && sides[from] !== sides[to];
    if (
      !isHealed &&
      (isCut || isHidden(to, message.type) || muted[to].has(message.type) || random.chance(loss))
    ) {
      return;
    }
    const deliver = () =>
      faulty.has(to)
        ? adversary.hear(from, message)
        : step(to, (it) => it.receive(from, message, now));
    at(now + 1 + random.below(isHealed ? 20 : random.chance(0.05) ? 3000 : delayMax), deliver);
    if (!isHealed && random.chance(repetition)) at(now + 1 + random.below(3000), deliver);
  };
  const adversary = protocol.adversary?.({
    random,
    size,
    quorum,
    faulty,
    honest,
    firstPrimary,
    values: VALUES,
    send,
  });

  const replicas = members.map(() => ({
    instance: null,
    saved: null,
    known: new Map(),
    timer: null,
    saving: null,
    outbox: [],
  }));
  const proposed = new Set();
  let decided = null;
  let violation = null;

  /**
   * As a host does it: the state is committed, and only then the messages leave. A crash can come
   * before either.
   */
  function step(self, call) {
    const replica = replicas[self];
    if (replica.instance === null) return;
    [replica.saving, replica.outbox] = [replica.saved, []];
    call(replica.instance);
    const crashes = now < healsAt && random.chance(fragility);
    if (crashes && random.chance(0.5)) return crash(self);
    replica.saved = replica.saving;
    seen.view = Math.max(seen.view, replica.saved?.view ?? 0);
    const value = replica.instance.decided;
    if (value !== null && value !== (decided ??= value)) {
      violation ??= `agreement: ${decided} and ${value} were decided`;
    }
    if (value !== null && !proposed.has(value)) {
      violation ??= `validity: no honest replica proposed ${value}`;
    }
    for (const [to, message] of replica.outbox) {
      if (!crashes || random.chance(0.5)) send(self, to, message);
    }
    if (crashes) return crash(self);
    const { deadline } = replica.instance;
    if (deadline === null || deadline === replica.timer) return;
    replica.timer = deadline;
    at(
      Math.max(deadline, now),
      () => replica.timer === deadline && step(self, (it) => it.tick(now)),
    );
  }

  function crash(self) {
    seen.crashes += 1;
    Object.assign(replicas[self], { instance: null, timer: null });
    at(Math.min(healsAt, now + random.below(pick([2, 2, 2, 200, 3000]))), () => start(self));
  }

  function start(self) {
    const replica = replicas[self];
    if (replica.instance !== null) return;
    const environment = {
      size,
      self,
      quorum,
      firstPrimary,
      random: () => random,
      save: (state) => void (replica.saving = state),
      send: (to, message) => void replica.outbox.push([to, message]),
    };
    replica.instance = protocol.create(environment, replica.saved);
    for (const [value, isOwn] of replica.known) step(self, (it) => it.propose(value, isOwn, now));
  }

  function propose(self, value, isOwn) {
    proposed.add(value);
    replicas[self].known.set(value, isOwn);
    step(self, (it) => it.propose(value, isOwn, now));
  }

  function fault() {
    if (now >= healsAt) return;
    const kind = random.below(9);
    if (kind === 0) {
      sides = members.map(() => 0);
    } else if (kind === 1) {
      seen.partitions += 1;
      sides = members.map(() => random.below(2));
    } else if (kind === 2) {
      crash(pick(honest));
    } else if (kind < 6) {
      // A timer fires early, as with a clock that jumps.
      step(pick(honest), (it) => it.tick(it.deadline ?? now));
    } else {
      const share = pick([0, 0.1, 0.3]);
      muted = members.map(() => new Set(protocol.types.filter(() => random.chance(share))));
      if (learner !== null) learner = pick(honest);
    }
    at(now + 1 + random.below(faultEvery), fault);
  }

  for (const self of honest) start(self);
  for (const value of VALUES.slice(0, 2 + random.below(2))) {
    const [author, time] = [pick(honest), random.below(pick([1, 100, 1500]))];
    at(time, () => propose(author, value, true));
    // The other replicas get the proposal by sync, at the latest when the network heals.
    for (const self of honest.filter((each) => each !== author)) {
      at(random.chance(0.8) ? time + random.below(500) : healsAt, () =>
        propose(self, value, false),
      );
    }
  }
  at(0, fault);
  at(0, () => adversary?.begin());
  // As many honest replicas as the quorum can spare may be gone for good.
  const gone = new Set(honest.filter(() => random.chance(0.3)).slice(0, honest.length - quorum));
  at(healsAt + 1, () => gone.forEach((self) => (replicas[self].instance = null)));

  const isDone = () =>
    honest.every(
      (self) =>
        (now > healsAt && gone.has(self)) || (replicas[self].instance?.decided ?? null) !== null,
    );
  for (;;) {
    if (violation !== null || isDone()) return { violation, seen };
    const event = events.pop();
    if (event === undefined || event.time > healsAt + HEALED_MS) {
      return { violation: 'liveness: a replica did not decide after the network healed', seen };
    }
    now = event.time;
    event.run();
  }
}
