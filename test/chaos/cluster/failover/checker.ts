/**
 * Judges the shop's history. It imports nothing, and knows only what Skein promises. Every entry
 * has a `kind` and a time `at`:
 *
 * - the client: `sent`, `acknowledged` or `rejected` (the attempt began at `requestedAt`),
 *   `erased`, `read`, `audit` (the fleet's state)
 * - the payment provider: `charged`, `deduplicated` (the key was that of the charge `first`)
 * - the test: `lost` (the primary is gone, with the commits since `since`)
 */
/* oxlint-disable typescript/restrict-template-expressions -- log entries are untyped JSON */

/** How often a purchase is charged each fee. */
const FEES = { instalment: 2, postage: 1 };

/** The violations that no later entry can undo, each as `rule: detail`. */
export function checkSafety(entries) {
  const of = select(entries);
  return [duplicates, droppedPayments, users, refusals, deadLetters].flatMap((rule) => [
    ...rule(of),
  ]);
}

/** What has yet to happen, as of the last audit. */
export function checkProgress(entries) {
  return [...unfinished(select(entries))];
}

function select(entries) {
  const kinds = Map.groupBy(entries, ({ kind }) => kind);
  return (kind) => kinds.get(kind) ?? [];
}

function* purchases(of) {
  const [sent, acknowledged, charged] = ['sent', 'acknowledged', 'charged'].map((kind) =>
    Map.groupBy(of(kind), ({ id }) => id),
  );
  const shipped = Map.groupBy(of('audit').at(-1)?.shipped ?? [], (id) => id);
  for (const [id, sends] of sent) {
    const [{ via, payer, at }] = sends;
    yield {
      name: `${id} (${via}, paid by ${payer})`,
      via,
      sentAt: at,
      sends: sends.length,
      acknowledgements: acknowledged.get(id) ?? [],
      shipments: shipped.get(id)?.length ?? 0,
      chargesOf: (fee) => (charged.get(id) ?? []).filter((charge) => charge.fee === fee),
    };
  }
}

const overlapsLag = (of, from, to) => of('lost').some(({ since, at }) => from < at && to > since);

function* unfinished(of) {
  for (const { name, via, sends, acknowledgements, shipments, chargesOf } of purchases(of)) {
    if (acknowledgements.length < sends) yield `unanswered: ${name}`;
    if (shipments > 0) {
      for (const [fee, count] of Object.entries(FEES)) {
        if (chargesOf(fee).length < count) {
          yield `unpaid: ${name} has ${chargesOf(fee).length} of ${count} ${fee} charges`;
        }
      }
    } else if (via === 'topic') {
      yield `skipped: ${name} is in the topic and not shipped`;
    } else if (acknowledgements.some(({ requestedAt, at }) => !overlapsLag(of, requestedAt, at))) {
      yield `lost: ${name} was accepted outside a lag and not shipped`;
    }
  }
  const open = of('audit').at(-1)?.open;
  if (open > 0) yield `open: ${open} messages`;
}

function* duplicates(of) {
  for (const { name, via, sentAt, acknowledgements, shipments, chargesOf } of purchases(of)) {
    if (shipments > 1) yield `twice: ${name} is counted ${shipments} times in the state`;
    for (const [fee, count] of Object.entries(FEES)) {
      const charges = chargesOf(fee);
      // Without stable keys, a message that is lost and created again has new keys. The postage is
      // paid by an emitted message.
      const storedBy = (fee === 'postage' ? charges : acknowledgements)[0]?.at ?? Infinity;
      const mayBeRecreated = via === 'send' && overlapsLag(of, sentAt, storedBy);
      if (charges.length > (mayBeRecreated ? 2 * count : count)) {
        yield `overcharged: ${name} has ${charges.length} ${fee} charges, with the keys ${charges.map(({ key }) => key).join(' ')}`;
      }
    }
  }
}

function* droppedPayments(of) {
  for (const { id, fee, key, first } of of('deduplicated')) {
    if (id !== first.id || fee !== first.fee) {
      yield `dropped: the ${fee} of ${id} reused the key ${key} of the ${first.fee} of ${first.id}`;
    }
  }
}

function* users(of) {
  for (const { user, through, hasSecret, at } of of('read')) {
    const isErased = of('erased').some((erasure) => erasure.user === user && erasure.at < at);
    if (isErased && hasSecret) {
      yield `returned: the ${through} of the erased user ${user} has their data`;
    }
    if (!isErased && !hasSecret) {
      yield `forgotten: the ${through} of ${user}, who was not erased, lacks their data`;
    }
  }
}

function refusals(of) {
  // A call finds no result if its message was accepted during the lag.
  const wasLost = ({ code, requestedAt, at }) =>
    code === 'not-found' && overlapsLag(of, requestedAt, at);
  const final = of('rejected').filter((error) => !error.retryable && !wasLost(error));
  return new Set(
    final.map(
      ({ what, code, message }) =>
        `refused: ${what} failed with ${code}, which is not retryable: ${message}`,
    ),
  );
}

function* deadLetters(of) {
  const count = of('audit').at(-1)?.deadLetters;
  if (count > 0) yield `dead letters: ${count}`;
}
