/**
 * The class that a member declares with its label `class`. It replaces the class that the member's
 * impedance falls into.
 */
import type { MeshMember } from '../types.ts';

const CLASS_NAMES: Readonly<Record<string, string>> = {
  A: 'edge',
  B: 'serverless',
  C: 'persistent',
  D: 'gpu',
  E: 'local',
  F: 'human',
};

/** Returns the letter for a letter or a name, in any case, and null for anything else. */
export function parseClass(text = ''): string | null {
  const wanted = text.toLowerCase();
  return (
    Object.keys(CLASS_NAMES).find(
      (letter) => letter.toLowerCase() === wanted || CLASS_NAMES[letter] === wanted,
    ) ?? null
  );
}

export function declaredClass({ labels }: Pick<MeshMember, 'labels'>): string | null {
  return labels['class'] === undefined ? null : parseClass(labels['class']);
}

/** A class's letter selects all of its members, and its name only those that have declared it. */
export function classSelectors(member: Pick<MeshMember, 'labels' | 'class'>): string[] {
  const declared = declaredClass(member);
  return declared === null
    ? [`class/${member.class}`]
    : [`class/${declared}`, `class/${CLASS_NAMES[declared]}`];
}
