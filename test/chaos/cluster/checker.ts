/**
 * Judges a history. It imports nothing, and knows only what Skein promises. Every entry has a
 * `kind` and a time `at`:
 *
 * - clients: `sent` (a ticket: number `n` of its `key`), `acknowledged`, `signalled`, `output`,
 *   `recalled`
 * - handlers: `effect` (a step runs), `stored` (Skein has returned a step's result), `tick` (see
 *   ticks.ts)
 * - the test: `approving`, `isolated` (a node had no lease), `resumed` (every partition answered
 *   again), `status`
 */
/* oxlint-disable typescript/restrict-template-expressions -- log entries are untyped JSON */

/** The violations in a finished history, each as `rule: detail`. */
export function check(entries) {
  return [...checkSafety(entries), ...lost(select(entries))];
}

/** The violations that no later entry can undo. */
export function checkSafety(entries) {
  const of = select(entries);
  return [duplicates, steps, order, contents, lateEffects, slowRecoveries, deadLetters].flatMap(
    (rule) => [...rule(of)],
  );
}

function select(entries) {
  const kinds = Map.groupBy(entries, ({ kind }) => kind);
  // A subscription may deliver an output again.
  const outputs = [...Map.groupBy(kinds.get('output') ?? [], ({ number }) => number).values()].map(
    ([first]) => first,
  );
  const byType = Map.groupBy(outputs, ({ type }) => type);
  return (kind) => kinds.get(kind) ?? byType.get(kind)?.map(({ data }) => data) ?? [];
}

const byId = (entries) => Map.groupBy(entries, ({ id }) => id);
const byStep = (entries) => Map.groupBy(entries, ({ id, step }) => `${step} of ${id}`);
const distinct = (entries, field) => [...new Set(entries.map((entry) => entry[field]))];

function* lost(of) {
  const [acknowledged, closed, paid, recalled] = ['acknowledged', 'closed', 'paid', 'recalled'].map(
    (kind) => byId(of(kind)),
  );
  for (const { id, uses } of of('sent')) {
    if (!acknowledged.has(id)) continue;
    if (!closed.has(id)) yield `lost: the ticket ${id} was acknowledged and has no output`;
    if (uses.includes('approval') && !paid.has(id)) yield `lost: the refund of ${id} was not paid`;
    if (uses.includes('learn') && !(recalled.get(id)?.at(-1).count > 0)) {
      yield `lost: the memory of ${id} is not recalled`;
    }
  }
  for (const [team, tickets] of Map.groupBy(of('closed'), (ticket) => ticket.team)) {
    const last = Math.max(...distinct(tickets, 'position'));
    if (last > tickets.length) {
      yield `lost: the team ${team} counted ${last} tickets and has ${tickets.length} outputs`;
    }
  }
}

function* duplicates(of) {
  for (const [id, all] of byId(of('acknowledged'))) {
    if (distinct(all, 'message').length > 1) {
      yield `twice: the ticket ${id} was accepted as ${distinct(all, 'message').join(' and ')}`;
    }
  }
  for (const [number, all] of Map.groupBy(of('output'), (output) => output.number)) {
    if (new Set(all.map(({ message, data }) => JSON.stringify([message, data]))).size > 1) {
      yield `twice: different outputs have the number ${number}`;
    }
  }
  for (const type of ['closed', 'paid']) {
    for (const [id, all] of byId(of(type))) {
      if (all.length > 1) yield `twice: ${id} was ${type} ${all.length} times`;
    }
  }
  for (const [place, all] of Map.groupBy(
    of('closed'),
    ({ team, position }) => `${position} of the team ${team}`,
  )) {
    if (distinct(all, 'id').length > 1) {
      yield `twice: ${distinct(all, 'id').join(' and ')} have the position ${place}`;
    }
  }
  for (const { id, count } of of('recalled')) {
    if (count > 1) yield `twice: ${id} has ${count} memories`;
  }
}

function* steps(of) {
  const stored = byStep(of('stored'));
  for (const [step, all] of stored) {
    if (distinct(all, 'token').length > 1) {
      yield `twice: the step ${step} has several results, on ${distinct(all, 'node').join(' and ')}`;
    }
  }
  for (const [step, all] of byStep(of('effect'))) {
    if (distinct(all, 'idempotencyKey').length > 1) {
      yield `twice: the step ${step} ran with different idempotency keys`;
    }
    // A run that began earlier may be on a former owner, which `lateEffects` judges.
    const again = all.find(({ runAt }) => runAt > (stored.get(step)?.[0].at ?? Infinity));
    if (again !== undefined) {
      yield `twice: the step ${step} ran on ${again.node} after it was stored`;
    }
  }
}

function* order(of) {
  for (const [key, all] of Map.groupBy(of('closed'), (ticket) => ticket.key)) {
    for (const [index, { id, n, previous, position }] of all.entries()) {
      const before = all[index - 1] ?? { n: 0, position: 0 };
      if (previous !== n - 1) {
        yield `order: ${id} found the state that number ${previous} of ${key} left`;
      }
      if (n < before.n) {
        yield `order: the output of ${id} came after that of ${before.id}`;
      } else if (n > before.n && position < before.position) {
        yield `order: the team counted ${id} before ${before.id}`;
      }
    }
  }
  const [effects, stored] = [byId(of('effect')), byStep(of('stored'))];
  for (const all of Map.groupBy(of('sent'), ({ key }) => key).values()) {
    for (const [index, { id }] of all.slice(1).entries()) {
      const finishedAt = stored.get(`answer of ${all[index].id}`)?.[0].at ?? Infinity;
      if (effects.get(id)?.[0].at < finishedAt) {
        yield `order: ${id} started before ${all[index].id} had finished`;
      }
    }
  }
}

function* contents(of) {
  const [sent, stored] = [byId(of('sent')), byStep(of('stored'))];
  for (const { id, tokens, replies } of of('closed')) {
    if (!sent.has(id)) yield `wrong: nobody sent ${id}`;
    for (const [step, token] of Object.entries(tokens)) {
      if (!stored.get(`${step} of ${id}`)?.some((one) => one.token === token)) {
        yield `wrong: the output of ${id} has a result that the step ${step} did not store`;
      }
    }
    const expected = sent.get(id)?.[0].uses.includes('signal')
      ? [`${id} first`, `${id} second`]
      : [];
    if (replies.join() !== expected.join()) {
      yield `wrong: ${id} received the signals ${replies.join(', ')}`;
    }
  }
  const sentAt = (id) => sent.get(id)?.[0].at ?? Infinity;
  for (const { id, step, at } of of('effect')) {
    if (step === 'pay' && !of('approving').some((one) => one.at < at && one.until > sentAt(id))) {
      yield `wrong: ${id} was paid without an approval`;
    }
  }
}

/**
 * It judges by when the handler asked for the step, so a stall between Skein's check and the effect
 * does not count.
 */
function* lateEffects(of) {
  for (const { node, leaseEndedAt, healedAt } of of('isolated')) {
    for (const { id, step, runAt, requestedAt, at, ...effect } of of('effect')) {
      if (
        effect.node === node &&
        requestedAt > leaseEndedAt &&
        (at < healedAt || runAt < leaseEndedAt)
      ) {
        yield `late: the step ${step} of ${id} started on ${node} ${Math.round(at - leaseEndedAt)} ms after its lease had ended`;
      }
    }
  }
}

function* slowRecoveries(of) {
  for (const { fault, since, at, nodes, ticksMax } of of('resumed')) {
    let [rounds, waiting] = [0, new Set(nodes)];
    for (const tick of of('tick')) {
      if (tick.at > since && tick.at < at && waiting.delete(tick.node) && waiting.size === 0) {
        [rounds, waiting] = [rounds + 1, new Set(nodes)];
      }
    }
    if (rounds > ticksMax) {
      yield `slow: work resumed ${rounds} ticks (${Math.round(at - since)} ms) after ${fault}`;
    }
  }
}

function* deadLetters(of) {
  for (const { name, given_up: count } of of('status').flatMap(({ agents }) => agents)) {
    if (count !== 0) yield `dead letter: the agent ${name} has ${count}`;
  }
}
