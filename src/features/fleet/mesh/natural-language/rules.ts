/**
 * The grammar of natural-language commands to a mesh: regular expressions that each map one clause
 * to a tool call. A rule must match the whole clause, so a word that no rule allows causes a
 * rejection.
 */
import type { Call, Scope } from './calls.ts';
import { TARGETS, targetsIn } from './targets.ts';

type Groups = Readonly<Record<string, string | undefined>>;
type Broadcast = Extract<Call, { input: { text: string } }>;
type Rule = readonly [pattern: RegExp, call: (groups: Groups) => Call];

/**
 * Captures a phrase that selects agents, such as "sectors 1 to 3", in the group `t`. `targetsIn`
 * turns it into target names.
 */
const T = `(?<t>${TARGETS})`;
/** An optional place, such as " in sector 7". */
const IN = `(?: (?:in|with|on|for|of) ${T})?`;
const EXCEPT = `(?:,? (?:except(?: for)?|but(?: not)?|other than|apart from|excluding) (?<except>${TARGETS}))?`;
const SHOW = '(?:show(?: me)?|list|give me|tell me|display)';
const IS = "(?:'s| is|'re| are)";
/** The optional opening of a request for a list, such as "show me the " or "are there any ". */
const ANY = `(?:${SHOW} |what${IS} |(?:are there |do we have )?any )?(?:the |all (?:the )?)?`;
const HEALTH =
  '(?:ok|okay|alright|all right|well|fine|healthy|up|down|frozen|paused|slow|running|working|active|offline)';
const DOWN = '(?:offline|failed|dead|crashed|lost)';
const CLASS = 'class[\\s/-](?<class>[a-f])(?: agents)?';
const CAPABILITY = '(?<capability>[a-z][\\w-]*)(?: routing| work)?';
/**
 * Captures a quoted message in the group `a`, `b` or `c`, depending on the kind of quotation marks.
 */
const QUOTED = `(?:"(?<a>[^"]+)"|\u201c(?<b>[^\u201d]+)\u201d|\\x27(?<c>[^\\x27]+)\\x27)`;
/** "Tell X" captures the recipients in the group `t`, and "let X know" in the group `u`. */
const TELL = `(?:(?:tell|inform|notify) ${T}|let (?<u>${TARGETS}) know)`;

/**
 * Courtesies that do not affect the meaning. `POLITE` may precede a clause, and `TAIL` may follow
 * it.
 */
const POLITE =
  "(?:(?:please|now|just|also|let's|go ahead and|i want to|i'd like to|(?:can|could|would|will) you),? )*";
const TAIL = '(?:,? (?:please|(?:right |for )?now|thanks))*';

function wholeClausePattern(source: string): RegExp {
  return new RegExp(`^${POLITE}(?:${source})$`.replaceAll("'", "['\u2019]"), 'is');
}

/**
 * Creates one rule for each phrasing in `forms`. The phrasings cannot share one regular expression,
 * because they use the same group names.
 */
function rules(forms: readonly string[], call: Rule[1]): Rule[] {
  return forms.map((form) => [wholeClausePattern(`(?:${form})${TAIL}`), call]);
}

/** Returns the targets that a rule captured, or `absent` if the clause named none. */
const targets = ({ t }: Groups, absent = 'mesh'): string[] =>
  t === undefined ? [absent] : targetsIn(t);
const scope = (groups: Groups): Scope => ({
  targets: targets(groups),
  ...(groups['except'] === undefined ? {} : { except: targetsIn(groups['except']) }),
});

function broadcast({ t, u }: Groups, text: string): Broadcast {
  // A broadcast takes one target, because an agent in two targets would get the message twice.
  // Several targets are therefore joined into an invalid name, which validation then rejects.
  return { tool: 'broadcast', input: { target: targets({ t: t ?? u }).join(' and '), text } };
}

const RULES: readonly Rule[] = [
  ...rules(
    [
      `(?:${SHOW} )?what${IS} (?:happening|going on|up|wrong|the matter)${IN}`,
      `(?:${SHOW} |what${IS} |check )?(?:the )?(?:status|health|state)${IN}`,
      `(?:${SHOW} |what${IS} |check )?${T}(?:'s)? (?:status|health)`,
      `(?:${SHOW}(?: about)?|check(?: on)?|look at|inspect|describe|(?:what|how) about) ${T}`,
      `how${IS} (?:things|${T})(?: doing| going| looking)?`,
      `(?:why )?(?:is|are) ${T} (?:still )?${HEALTH}`,
      `why (?:did|has|have) ${T} (?:stop|stopped|fail|failed|crash|crashed|slow down|go down)`,
      `what (?:went wrong|happened) (?:in|with|to) ${T}`,
      `how many agents (?:are there|do we have|are (?:${HEALTH}|quarantined))${IN}`,
    ],
    (groups) => ({ tool: 'status', input: { targets: targets(groups) } }),
  ),
  ...rules(
    [`(?:who|what|which agents)${IS} (?:the )?slow(?:est)?`, `${ANY}slow(?:est)? agents`],
    () => ({
      tool: 'slowest',
      input: {},
    }),
  ),
  ...rules([`${ANY}(?:open |unresolved )?conflicts${IN}`], (groups) => ({
    tool: 'conflicts',
    input: { targets: targets(groups) },
  })),
  ...rules(
    [
      `${ANY}(?:recent |latest )?(?:incidents|failures)`,
      'what (?:went wrong|has gone wrong|failed|broke|crashed)|did anything (?:fail|break|crash|go wrong)',
    ],
    () => ({ tool: 'incidents', input: {} }),
  ),
  ...rules(
    [
      `(?:heal|fix|repair|restore) ${T}${EXCEPT}`,
      `bring ${T} back(?: up| online)?`,
      `bring back ${T}`,
      `(?:heal|restart|bring back) (?:all )?(?:the )?${DOWN} agents(?: (?:in|of) ${T})?`,
    ],
    (groups) => ({ tool: 'heal', input: scope(groups) }),
  ),
  // "Stop the mesh" is not accepted as a freeze, because it more likely means `skein halt`.
  ...rules(
    [`(?:freeze|pause|suspend|stop(?! (?:the )?(?:whole |entire )?mesh)) ${T}${EXCEPT}`],
    (groups) => ({
      tool: 'freeze',
      input: scope(groups),
    }),
  ),
  ...rules([`(?:thaw|unfreeze|unpause|resume) ${T}`, `let ${T} (?:continue|go on)`], (groups) => ({
    tool: 'thaw',
    input: { targets: targets(groups) },
  })),
  ...rules([`route around(?: ${T})?`, `avoid ${T}`], (groups) => ({
    tool: 'route_around',
    input: { targets: targets(groups, 'them') },
  })),
  ...rules([`(?:${SHOW} )?who${IS} on[\\s-]call|is any(?:one|body) on[\\s-]call`], () => ({
    tool: 'on_call',
    input: {},
  })),
  ...rules([`exclude ${CLASS} from ${CAPABILITY}`], (groups) => routing('exclude', groups)),
  ...rules([`include ${CLASS} in ${CAPABILITY}(?: again)?`], (groups) =>
    routing('include', groups),
  ),
  ...rules(['(?:re)?calibrate (?:the mesh|everything|all agents)'], () => ({
    tool: 'calibrate',
    input: {},
  })),
  ...rules(
    [`${TELL}(?: that)?[:,]? ${QUOTED}`, `(?:broadcast|announce):? ${QUOTED}(?: to ${T})?`],
    (groups) => broadcast(groups, groups['a'] ?? groups['b'] ?? groups['c']!),
  ),
];

function routing(tool: 'exclude' | 'include', groups: Groups): Call {
  return {
    tool,
    input: { class: groups['class']!.toUpperCase(), capability: groups['capability']! },
  };
}

export function matchClause(clause: string): Call | null {
  for (const [pattern, call] of RULES) {
    const match = pattern.exec(clause);
    if (match !== null) return call(match.groups ?? {});
  }
  return null;
}

/**
 * Matches the "that" which starts a message, as in "tell sector 7 that the market closed". It does
 * not match before a verb, as in "tell every agent that is slow", where it would select agents.
 */
const THAT =
  ' that(?! (?:is|are|was|were|has|have|had|can|cannot|does|do|did|failed|missed|runs?)\\b)[:,]?';
/**
 * Broadcasts without quotation marks. The message (`text`) follows "that", a colon or "to", or
 * starts with a word such as "the".
 */
const UNQUOTED = [
  wholeClausePattern(
    `${TELL}(?:${THAT}|:| (?<not>not )?to|(?= (?:the|we|our|there)\\b\\S* \\S+ \\S)) (?<text>[^"\u201c]+)`,
  ),
  wholeClausePattern(`(?:broadcast|announce)(?: to ${T})?(?:${THAT}|:) (?<text>[^"\u201c]+)`),
];

/** Matches a broadcast whose message has no quotation marks and runs to the end of the sentence. */
export function matchUnquoted(clause: string): Broadcast | null {
  const groups = UNQUOTED.map((pattern) => pattern.exec(clause)?.groups).find(
    (found) => found !== undefined,
  );
  if (groups === undefined) return null;
  return broadcast(groups, `${groups['not'] === undefined ? '' : 'do not '}${groups['text']}`);
}
