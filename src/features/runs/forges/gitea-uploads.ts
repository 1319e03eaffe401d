/**
 * Downloads the files that were uploaded to a Gitea issue or pull request. The address of an upload
 * does not name its repository, and the token may be able to read others. So a file counts only if
 * it is attached to that issue or to one of its comments.
 */
import type { GiteaApi } from './gitea-api.ts';
import type { Upload } from './types.ts';

const UPLOAD_PATH = /\/attachments\/([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})$/;

type Assets = readonly { readonly uuid: string }[];

export async function downloadUpload(
  api: GiteaApi,
  id: string,
  link: string,
  bytesMax: number,
): Promise<Upload | null> {
  const url = URL.parse(link, `${api.server}/${api.repository}/`);
  const uuid = UPLOAD_PATH.exec(url?.pathname ?? '')?.[1];
  if (url === null || uuid === undefined || !/^[1-9]\d*$/.test(id)) return null;
  const issue = await api.find<{
    html_url: string;
    assets: Assets | null;
    pull_request?: object | null;
  }>(`/issues/${id}`);
  // People may know the server by another address than Skein does.
  if (
    issue === null ||
    ![api.server, issue.html_url].some((each) => URL.parse(each)?.origin === url.origin)
  ) {
    return null;
  }
  const hasUpload = (assets: Assets | null): boolean =>
    (assets ?? []).some((asset) => asset.uuid === uuid);

  const isAttached = async (): Promise<boolean> => {
    if (hasUpload(issue.assets)) return true;
    const comments = await api.get<{ assets: Assets | null }[]>(`/issues/${id}/comments`);
    if (comments.some(({ assets }) => hasUpload(assets))) return true;
    if ((issue.pull_request ?? null) === null) return false;
    // The uploads of reviews and line comments are only listed one comment at a time.
    const texts: { id: number; body: string }[] = (await api.timeline(id)).filter(
      ({ type }) => type === 'review',
    );
    for (const review of await api.list<{ id: number; comments_count: number }>(
      `/pulls/${id}/reviews`,
    )) {
      if (review.comments_count > 0) {
        texts.push(...(await api.get<typeof texts>(`/pulls/${id}/reviews/${review.id}/comments`)));
      }
    }
    for (const text of texts.filter(({ body }) => body.includes(uuid))) {
      if (hasUpload(await api.find<Assets>(`/issues/comments/${text.id}/assets`))) return true;
    }
    return false;
  };
  return (await isAttached())
    ? api.connection.download(`${api.server}/attachments/${uuid}`, bytesMax)
    : null;
}
