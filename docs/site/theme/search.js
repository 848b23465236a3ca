// SPDX-License-Identifier: MIT
// The search behind Material 8's search box. Material's own worker does not start
// from file://, and it knows no phrases, so it ranks log lines and flags poorly.
"use strict";

function searchWorker() {
  const [SETUP, READY, QUERY, RESULT] = [0, 1, 2, 3];
  const STOP_WORDS = new Set(("a an and are be by can do does for from how i if in is it may my" +
    " of on or the to what when where which why with").split(" "));
  const MAX_WORDS = 40, MAX_RESULTS = 50, TYPICAL_LENGTH = 1000;
  let sections;

  const wordsOf = (text) => text.toLowerCase().match(/\w+/g) || [];
  const stem = (word) => word.replace(/^([a-z]{4,}?)(ing|ed|ies|es|s|e|y|ion)$/, "$1");
  const escape = (text) => text.replace(/[&<]/g, (char) => `&#${char.charCodeAt(0)};`);
  const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
  const count = (text, pattern) => (text.match(pattern) || []).length;
  const anySpelling = (source) => source.replace(/licen[cs]/g, "licen[cs]");
  // A match starts a word, or a part of a name with underscores.
  const starting = (source) => new RegExp(`(?<![a-z0-9])(${anySpelling(source)})`, "gi");

  function setUp(docs) {
    const pages = new Map(docs.map((doc) => [doc.location, doc]));
    sections = docs.filter((doc) => doc.location.includes("#"))
      .map((doc) => ({ ...doc, page: pages.get(doc.location.split("#")[0]) }));
  }

  // Returns the BM25 score of each section for one pattern. Titles count extra.
  function scores(pattern) {
    const weights = sections.map(({ title, text, page }) => {
      const found = count(text, pattern);
      return found / (found + 0.6 + 0.4 * text.length / TYPICAL_LENGTH) +
        (count(title, pattern) && 0.7) + (count(page.title, pattern) && 0.2);
    });
    const rarity = Math.log(1 + sections.length / (1 + weights.filter(Boolean).length));
    return weights.map((weight) => weight * rarity);
  }

  function mark(text, pattern) {
    return text.split(pattern)
      .map((part, i) => (i % 2 ? `<mark>${escape(part)}</mark>` : escape(part))).join("");
  }

  function excerpt(text, patterns) {
    const at = patterns.map((pattern) => text.search(pattern)).find((i) => i >= 0) || 0;
    const start = text.lastIndexOf(" ", at - 40) + 1;
    return (start ? "… " : "") + text.slice(start, start + 220);
  }

  // Returns a list for each page, with its best section first and the page itself last.
  function search(query) {
    const words = wordsOf(query).slice(0, MAX_WORDS);
    const keywords = words.filter((word) => !STOP_WORDS.has(word));
    const terms = keywords.map((word) => (word.length < 3 ? `${word}\\b` : stem(word)));
    if (!terms.length) return [];
    // Any three words in a row are a phrase, because the manual quotes only part of a log line.
    const phrases = words.slice(0, Math.max(1, words.length - 2))
      .map((_, i) => starting(`${words.slice(i, i + 3).join("\\W+")}\\b`));
    const any = starting(terms.join("|"));
    const byTerm = terms.map(starting).map(scores), byPhrase = phrases.map(scores);
    const ranked = sections.map((section, i) => {
      const found = byTerm.map((all) => all[i]).filter(Boolean);
      const total = sum(found) + 2 * sum(byPhrase.map((all) => all[i]));
      const isNamed = wordsOf(section.title).join() === words.join();
      // Material lists the words that a section lacks after "Missing".
      const has = Object.fromEntries(keywords.map((word, k) => [word, byTerm[k][i] > 0]));
      return { ...section, has, score: total * found.length * (isNamed ? 2 : 1) };
    }).filter(({ score }) => score).sort((a, b) => b.score - a.score).slice(0, MAX_RESULTS);
    const result = ({ location, title, text, has = {}, score = 0 }) => ({
      location, score, terms: has, title: mark(title, any), text: mark(excerpt(text, [...phrases, any]), any),
    });
    return [...new Set(ranked.map(({ page }) => page))].map((page) =>
      [...ranked.filter((section) => section.page === page), page].map(result));
  }

  onmessage = ({ data: { type, data } }) => {
    if (type === SETUP) {
      setUp(data.docs);
      postMessage({ type: READY });
    } else if (type === QUERY) {
      postMessage({ type: RESULT, data: { items: sections ? search(data) : [] } });
    }
  };
}

// Material reads this object. docs/site/build writes searchIndex.
var __search = {
  index: Promise.resolve(searchIndex),
  worker: URL.createObjectURL(new Blob([`(${searchWorker})()`], { type: "text/javascript" })),
};
