/**
 * Reads, for many issues or merge requests at once, the changes that GitLab's REST lists do not
 * show. The result is only compared with that of the previous poll.
 */
import { type GitLabApi, isUnknownField } from './gitlab-api.ts';

/**
 * GitLab multiplies the complexity of an item's fields by 1 + `BATCH_SIZE` / 20, and allows a query
 * 250 points and 30 seconds.
 */
const BATCH_SIZE = 50;
/** The text is compared, because timestamps have whole seconds. */
const NOTES = 'notes(last: 20) { nodes { id body } }';
const STATUSES = '{ nodes { id status } }';
const USERS = '(first: 100) { nodes { username } }';
/** The Community Edition does not know the field `paid`. */
const FIELDS = {
  issues: { common: NOTES, paid: 'blockedByCount', paidSelection: '' },
  mergeRequests: {
    common: `${NOTES} autoMergeStrategy approvedBy${USERS} pipelines(first: 10) ${STATUSES}
      headPipeline { id status jobs(first: 100) ${STATUSES} downstream(first: 20) ${STATUSES} }`,
    paid: 'changeRequesters',
    paidSelection: USERS,
  },
};

type ListName = 'issues' | 'mergeRequests';
type Node = { readonly iid: string } | null;
export type WithActivity<Item> = Item & { readonly number: number; readonly activity: unknown };

export class GitLabActivity {
  readonly #api: GitLabApi;
  readonly #list: ListName;
  #isCommunityEdition = false;

  constructor(api: GitLabApi, list: ListName) {
    this.#api = api;
    this.#list = list;
  }

  async attach<Item extends { readonly iid: number }>(
    items: readonly Item[],
  ): Promise<WithActivity<Item>[]> {
    const activities = new Map<number, Node>();
    for (let start = 0; start < items.length; start += BATCH_SIZE) {
      const iids = items.slice(start, start + BATCH_SIZE).map(({ iid }) => String(iid));
      for (const node of await this.#read(iids)) activities.set(Number(node?.iid), node);
    }
    return items.map((item) => ({
      ...item,
      number: item.iid,
      activity: activities.get(item.iid) ?? null,
    }));
  }

  async #read(iids: readonly string[]): Promise<readonly Node[]> {
    const { common, paid, paidSelection } = FIELDS[this.#list];
    const extra = this.#isCommunityEdition ? '' : paid + paidSelection;
    const query = `query($path: ID!, $iids: [String!]) { project(fullPath: $path) {
      items: ${this.#list}(iids: $iids, first: ${BATCH_SIZE}) { nodes { iid ${common} ${extra} } } } }`;
    type Found = { project: { items: { nodes: Node[] } | null } | null };
    try {
      return (
        (await this.#api.query<Found>(query, { path: this.#api.path, iids })).project?.items
          ?.nodes ?? []
      );
    } catch (error) {
      if (extra === '' || !isUnknownField(error, paid)) throw error;
      this.#isCommunityEdition = true;
      return this.#read(iids);
    }
  }
}
