/**
 * Detects when an agent's final message admits, in English, that the work is unfinished, and turns
 * that into a review reason.
 */
import type { work } from '../../../contracts/index.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';

const FAILED_TO = String.raw`(?:could(?: not|n't)|can(?: ?not|'t)|did(?: not|n't)(?: manage to)?|(?:(?:was|were|am|have been) )?(?:unable|not able) to|(?:was|were|have)n't (?:been )?able to|failed to)`;
const THE_WORK = String.raw`(?:(?:fully|completely) )?(?:finish|complete|implement|fix|solve|resolve)(?: (?:it|this|that|the (?:task|work|fix|bug|issue|problem|feature|implementation|rest))\b|[.:;,]|$)`;
/**
 * Matches an admission such as "I could not finish the task". It does not match "I could not run
 * the tests".
 */
const ADMISSION = new RegExp(
  [
    String.raw`(?:^|\b(?:I|we) )${FAILED_TO} ${THE_WORK}`,
    String.raw`\b(?:I|we)(?:'m| am| have| had to)? (?:giv(?:e|ing|en)|gave) up(?: on (?:it|this|the task)\b|[.:;,]|$)`,
    String.raw`\b(?:the|this|my) (?:task|work|implementation|fix|feature) (?:is|remains) (?:still )?(?:incomplete|unfinished|not (?:yet )?(?:complete|finished|done)\b|only partial)`,
    String.raw`\bI (?:have )?only (?:added|left|wrote) (?:a )?(?:placeholder|stub|todo)`,
  ].join('|'),
  'i',
);
/**
 * Matches a sentence about something outside the task, or about a setback that was overcome. Such a
 * sentence is ignored.
 */
const IS_ASIDE =
  /\b(?:unrelated|pre-?existing|out of scope|outside|at first|initially|until|so I|instead|as (?:you )?(?:asked|requested))\b/i;

export function admissionReasons(lastMessage: string): work.ReviewReason[] {
  const sentences = lastMessage.replaceAll('’', "'").split(/(?<=[.!?])\s+|\n/);
  const admission = sentences.find(
    (sentence) => ADMISSION.test(sentence.trim()) && !IS_ASIDE.test(sentence),
  );
  if (admission === undefined) return [];
  return [
    {
      kind: 'incomplete',
      detail: `the agent says that it did not finish: ${truncate(admission.trim(), 200, '...')}`,
    },
  ];
}
