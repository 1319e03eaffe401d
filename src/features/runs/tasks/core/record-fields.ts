/**
 * Maps the field names of Skein's own task format and of trackers (GitHub, Jira, Linear, GitLab,
 * Beads, Task Master) to their meanings.
 */

/**
 * The field names for each meaning, in order of precedence and spelled as `normalizeFieldName`
 * returns them. `own` lists Skein's attributes.
 */
const NAMES = {
  id: 'issuekey workitemkey key identifier number iid id issueid taskid workitemid issuenumber uuid',
  title: 'title summary name subject task taskname tasktitle issuetitle cardname content',
  text: 'text body description carddescription prompt details design acceptancecriteria customfieldacceptancecriteria teststrategy notes',
  url: 'htmlurl weburl url',
  dependsOn:
    'dependencies dependson deps blockedby blockedbydependencies inwardissuelinkblocks after predecessors',
  blocks: 'blocks blocking blockingdependencies outwardissuelinkblocks',
  parent:
    'parentkey parent parentid parentissue parenttask parenttaskid customfieldepiclink epiclink',
  subtasks: 'subtasks children',
  subIssues: 'subissues',
  status: 'statuscategory status state',
  doneFlag: 'closed done completed checked resolved closedat closedatutc completedat resolution',
  cancelledFlag: 'canceled cancelled canceledat archived deletedat',
  type: 'issuetype workitemtype type',
  own: 'needs claims checks agent estimate allow repairs capabilities directory given',
} as const;

export type Meaning = keyof typeof NAMES;

const MEANINGS = new Map(
  Object.entries(NAMES).flatMap(([meaning, names]) =>
    names.split(' ').map((name, rank) => [name, { meaning: meaning as Meaning, rank }] as const),
  ),
);

/** Normalizes a field name, so that `Issue key`, `issue_key` and `issueKey` are the same. */
export function normalizeFieldName(name: string): string {
  return name.trim() === '#' ? 'number' : name.toLowerCase().replace(/[^\p{L}\d]+/gu, '');
}

export function fieldMeaning(
  name: string,
): { readonly meaning: Meaning; readonly rank: number } | undefined {
  return MEANINGS.get(normalizeFieldName(name));
}
