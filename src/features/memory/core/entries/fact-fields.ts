/** Reads the fields by which a memory states a value or replaces other memories. */
import { memory } from '../../../../core/contracts/index.ts';

/** Whether a memory gives a value for a subject. Records of trust between agents do not count. */
export function hasValue({
  subject,
  relation,
  object,
}: { readonly [K in 'subject' | 'relation' | 'object']?: string | null }): boolean {
  return subject != null && object != null && relation?.startsWith('trust:') !== true;
}

export function replacedIds({
  links = [],
}: {
  readonly links?: readonly memory.Link[];
}): readonly string[] {
  return links.flatMap(({ kind, to }) => (kind === memory.REPLACES_LINK ? to : []));
}
