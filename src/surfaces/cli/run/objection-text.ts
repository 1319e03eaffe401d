/** Shows both sides of a reviewer's objection in a terminal. */
import { stripVTControlCharacters } from 'node:util';
import type { work } from '../../../features/runs/contracts/index.ts';
import { spellOut } from '../../../core/structures/invisible-text.ts';
import { objectionSections } from '../../../features/runs/verdict/evidence-display.ts';
import { clean, type Style } from '../../shared/terminal.ts';

export function objectionLines(
  reviewer: work.ReviewerEvidence | undefined,
  style: Style,
): string[] {
  return objectionSections(reviewer).flatMap(({ heading, text }) => [
    '',
    style.paint('strong', clean(heading)),
    ...quotedLines(text),
  ]);
}

export function quotedLines(text: string): string[] {
  return text
    .trimEnd()
    .split('\n')
    .map((line) => `  ${spellOut(stripVTControlCharacters(line))}`);
}
