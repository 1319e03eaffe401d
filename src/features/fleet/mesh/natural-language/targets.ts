/**
 * Parses the noun phrases that select agents in natural-language commands to a mesh: "sector 7",
 * "sectors 1 to 3 and cluster 74", "everything", "them".
 */
import { TARGETS_MAX } from './calls.ts';

const KIND = '(?:sector|cluster|agent)';
/** A list separator. The comma in "agent 1,234" does not count as a list separator. */
const AND = '(?:,? and |, |,(?!\\d{3}))';
/**
 * A number or a range. It is allowed only after a plural, as in "clusters 4-7", because "cluster
 * 7-4" may mean the fourth cluster of sector 7.
 */
const RANGE = '#?\\d+(?:(?:-| to | through )\\d+)?';
const NUMBERED = `(?:${KIND}s ${RANGE}(?:${AND}${RANGE})*|${KIND}(?: #?|[#/-])?\\d+(?:${AND}#?\\d+)*)`;
const CLASS = '(?:all |the )?class[\\s/-][a-f](?: agents)?';
const AGENTS = 'every(?:thing|one|body| agent)|(?:all (?:the )?|the )agents';
const MESH = `(?:${AGENTS}|all(?: (?:the )?sectors)?|every sector|(?:the )?(?:whole |entire )?mesh)`;
const ONE = `(?:(?:(?:${AGENTS}) (?:in|of) )?(?:${NUMBERED}|${CLASS})|${MESH})`;
const PRONOUN = '(?:it|they|them(?: all)?|all of them|th[eo]se(?: agents)?)';

/** The source of a regular expression without capturing groups. */
export const TARGETS: string = `(?:${ONE}(?:${AND}${ONE})*|${PRONOUN})`;

const PART = new RegExp(`(?:(?:${AGENTS}) (?:in|of) )?(?:(${NUMBERED})|(${CLASS}))|${MESH}`, 'g');

/**
 * Returns the target names, such as `sector/7`, in a phrase that matches `TARGETS`. An invalid
 * range gives an invalid name, which validation rejects.
 */
export function targetsIn(phrase: string): string[] {
  const text = phrase.toLowerCase();
  if (new RegExp(`^${PRONOUN}$`).test(text)) return [text === 'it' ? 'it' : 'them'];
  return [...text.matchAll(PART)].flatMap(([, numbered, ofClass]) => {
    if (ofClass !== undefined) return [`class/${/class.(.)/.exec(ofClass)![1]!.toUpperCase()}`];
    if (numbered === undefined) return ['mesh'];
    const kind = new RegExp(KIND).exec(numbered)![0];
    return [...numbered.matchAll(/(\d+)(?:(?:-| to | through )(\d+))?/g)].flatMap(
      ([range, from, to = from]) => {
        const length = Math.min(Number(to) - Number(from) + 1, TARGETS_MAX + 1);
        return length >= 1
          ? Array.from({ length }, (_, i) => `${kind}/${Number(from) + i}`)
          : [`${kind}/${range}`];
      },
    );
  });
}
