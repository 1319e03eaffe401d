/**
 * Events that another program made keep its id as their idempotency key, under an id of ours that follows from it. So the same event
 * is the same message each time it comes, and goes back as it was: whether it said a time is in the id too, and what that time has
 * below a millisecond stands behind the key.
 */
import { type Id, sha256Hex } from '../kernel/index.ts';

/** The fields of an envelope that identify an event. */
interface EventNames {
  readonly id: Id;
  readonly idempotencyKey: string;
}

export interface ForeignEvent {
  /** Their name for it. */
  readonly id: string;
  readonly isTimed: boolean;
  /** Digits of its time below the millisecond, without zeros at the end. */
  readonly finer: string;
}

/** Ours for the event of this source. */
export function namesOfForeign(source: string, { id, isTimed, finer }: ForeignEvent): EventNames {
  const key = finer === '' ? id : `${id}+${finer}`;
  const said = JSON.stringify([source, key, finer === '' ? isTimed : 'finer']);
  return { id: sha256Hex(said).slice(0, 32) as Id, idempotencyKey: key };
}

/** null: it is a message of ours. */
export function foreignOf({ id, source, idempotencyKey: key }: EventNames & { readonly source: string }): ForeignEvent | null {
  if (key === id) return null;
  const cut = key.lastIndexOf('+');
  const readings = [
    { id: key, isTimed: true, finer: '' },
    { id: key, isTimed: false, finer: '' },
    { id: key.slice(0, cut), isTimed: true, finer: key.slice(cut + 1) },
  ];
  return readings.find((each) => namesOfForeign(source, each).id === id) ?? null;
}
