/**
 * Skein's built-in set ("pack") of goals. A goal finds work in a repository when no task was
 * written. Some goals run by default and others only on request. Their agents are ordinary programs
 * that need no model, and compilers, linters and the repository's tests verify the changes. The
 * pack uses only Skein's public API.
 */
import type { GoalPack } from './engine/goal-types.ts';
import { codemod } from './codemod/goal.ts';
import { health } from './health/goal.ts';
import { fixable, lint } from './lint/goal.ts';
import { mutants } from './mutants/goal.ts';
import { typeErrorsGoal, typesGoal } from './types/goal.ts';

export const pack: GoalPack = {
  name: 'delegation',
  // The default goals come first, in the order in which they run: the most benefit for the least
  // time first.
  goals: [fixable, typeErrorsGoal, health, mutants, lint, typesGoal, codemod],
};
