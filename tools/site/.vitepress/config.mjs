import { readFileSync } from 'node:fs';
import { defineConfig } from 'vitepress';

/** The sections and links of the manual's index, so that the pages are listed in one place. */
function sidebar() {
  const index = readFileSync(new URL('../pages/docs/README.md', import.meta.url), 'utf8');
  return index.split(/^#+ /m).flatMap((section) => {
    const links = [...section.matchAll(/\[([^\]]+)\]\(([\w/-]+)\.md\)/g)];
    const items = links.map(([, text, page]) => ({
      text: text.replaceAll('`', ''),
      link: `/docs/${page}`,
    }));
    const text = section.split('\n')[0];
    return items.length === 0 ? [] : [{ text, items, collapsed: text.startsWith('Reference') }];
  });
}

/** The anchor that GitHub gives a heading, which the pages' links use. */
const slugify = (heading) =>
  heading
    .trim()
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(/\s/g, '-');

/**
 * VitePress compiles a page as a Vue template. These rules keep the text of a page from being read
 * as one.
 */
function plainMarkdown(md) {
  const { escapeHtml } = md.utils;
  const asText = (html) => html.replaceAll('{{', '{&#8203;{');
  const { rules } = md.renderer;
  const { text, code_inline: code, fence } = rules;
  rules.text = (...args) => asText(text(...args));
  rules.code_inline = (...args) => code(...args).replace('<code', '<code v-pre');
  rules.html_block = rules.html_inline = (tokens, i) =>
    /^(?:<!--|<br>)/.test(tokens[i].content)
      ? tokens[i].content
      : asText(escapeHtml(tokens[i].content));
  rules.fence = (tokens, i, ...rest) => {
    const { info, content } = tokens[i];
    if (info === 'mermaid') return `<Diagram source="${encodeURIComponent(content)}" />`;
    const file = /\btitle="([^"]+)"/.exec(info)?.[1];
    // The highlighter has no grammar for Cedar.
    tokens[i].info = info.split(/\s/)[0].replace('cedar', 'text');
    return `${file === undefined ? '' : `<p><code>${escapeHtml(file)}</code></p>`}${fence(tokens, i, ...rest)}`;
  };
}

/**
 * Guides come first in a search, and history last. The function is sent to the browser as text, so
 * it can use no other.
 */
const boostDocument = (id) => {
  if (/^\/docs\/(?:guides\/|getting-started|concepts|troubleshooting|designs)/.test(id)) return 8;
  return /^\/(?:CHANGELOG|docs\/upgrading)/.test(id) ? 0.2 : 1;
};

export default defineConfig({
  title: 'Skein',
  description: 'Run a fleet on your work, within your limits, and prove what happened',
  srcDir: 'pages',
  outDir: 'dist',
  // Tools/docs.ts checks the links, also those to source files, which are not pages.
  ignoreDeadLinks: true,
  markdown: { anchor: { slugify }, attrs: { disable: true }, config: plainMarkdown },
  themeConfig: {
    search: { provider: 'local', options: { miniSearch: { searchOptions: { boostDocument } } } },
    nav: [
      { text: 'Manual', link: '/docs/README' },
      { text: 'Examples', link: '/examples/README' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: sidebar(),
  },
});
