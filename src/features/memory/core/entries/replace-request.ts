/** Checks the `replaces` of a new memory, and decides which earlier values the memory may end. */
import { memory } from '../../../../core/contracts/index.ts';
import { baseScopeName, isUserScope, mayActOn, type Requester } from '../sharing/access.ts';
import { errorAnswer } from '../actor-part.ts';
import type { MemoryConfig } from '../config.ts';
import { CONSOLIDATED } from './copy-index.ts';
import type { EntryDraft } from './entry-derivation.ts';
import type { EntryScope } from './entry-scope.ts';
import type { Succession } from './fact-order.ts';
import { hasValue, replacedIds } from './fact-fields.ts';
import { ownerKey } from './fact-periods.ts';

const INHERITED_MAX = 16;

/**
 * Returns an error if a new memory in the scope `name` cannot replace the memory `id`. `target` is
 * null if that is unreadable.
 */
export function checkReplaced(
  id: string,
  target: memory.EngramRecord | null,
  name: string,
  requester: Requester,
): memory.MemoryAnswer | null {
  if (target === null) {
    return errorAnswer('not-found', `there is no memory ${id} that ${requester.name} may read`);
  }
  if (!mayActOn(requester, target.scope)) {
    return errorAnswer(
      'denied',
      `the memory ${id} is common to all users, so a user's fact cannot replace it`,
    );
  }
  if (baseScopeName(target.scope) !== baseScopeName(name)) {
    return errorAnswer(
      'invalid',
      `the memory ${id} is in another scope: learn its replacement in ${baseScopeName(target.scope)}`,
    );
  }
  return ownerKey(target) === ownerKey({ scope: target.scope, author: requester.name })
    ? null
    : errorAnswer(
        'denied',
        `${id} belongs to ${target.author}, so ${requester.name} cannot replace it`,
      );
}

/** Returns the draft of a new memory with what decides which memories it ends. */
export function withSuccession(
  draft: EntryDraft,
  scope: EntryScope,
  requester: Requester,
  config: MemoryConfig,
): EntryDraft {
  const { links = [] } = draft;
  // What is written for a user into a common scope ends nothing there.
  if (!mayActOn(requester, scope.name)) {
    return {
      ...draft,
      links: links.filter(({ kind }) => kind !== memory.REPLACES_LINK),
      ...(hasValue(draft) && { succession: false }),
    };
  }
  // Also replace what the replaced memories have replaced, so that erasing one of them does not
  // bring back an even older one.
  const named = replacedIds(draft);
  const inherited = new Set(
    named.flatMap((id) => replacedIds(scope.read(id) ?? {})).filter((id) => !named.includes(id)),
  );
  const newest = [...inherited]
    .flatMap((id) => scope.read(id) ?? [])
    .toSorted((a, b) => b.at - a.at)
    .slice(0, INHERITED_MAX);
  const succession = hasValue(draft) ? chooseSuccession(draft, scope, config) : null;
  return {
    ...draft,
    links: [...links, ...newest.map(({ id }) => ({ kind: memory.REPLACES_LINK, to: id }))],
    ...(succession !== null && {
      succession: typeof succession === 'object' ? [succession.ms, succession.count] : succession,
    }),
  };
}

function chooseSuccession(draft: EntryDraft, scope: EntryScope, config: MemoryConfig): Succession {
  const {
    author,
    subject = null,
    relation = null,
    object = null,
    tags = [],
    sources = [],
    origin,
    imported,
  } = draft;
  // The relation may have several values at once, so a date says nothing about the others.
  if (!scope.periods.isFunctional(relation)) return draft.validFrom == null ? null : false;
  // A copy is not a new statement, and neither is an exported memory, whose import key is its id.
  const isCopy =
    origin?.endsWith(CONSOLIDATED) === true
      ? !sources.some((id) => scope.periods.isMarked(id))
      : origin !== undefined;
  if (imported === undefined ? isCopy : imported[0].includes('.')) return null;
  // A program that has chosen how to resolve conflicts between facts still gets them, except among
  // a user's own facts.
  const endsUndated =
    isUserScope(scope.name) ||
    (config.endsUndated && !config.handler && config.conflicts.belief === 'fork');
  // An imported entry that names an author may contradict another author's.
  if (endsUndated && imported?.[2] == null) {
    return scope.periods.newestStamp({
      scope: scope.name,
      author,
      subject,
      relation,
      object,
      tags,
    });
  }
  return true;
}
