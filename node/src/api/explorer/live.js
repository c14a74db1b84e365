// Follows the chain: asks for the same page again, and puts in what changed. Without this script pages are as they were when they came.
"use strict";
const INTERVAL = 2000;

async function refresh() {
  const old = document.querySelector("main[data-live]");
  if (!old || document.hidden || String(document.getSelection())) return;
  const answer = await fetch(location.href, { headers: { accept: "text/html" } });
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  const now = page.querySelector("main");
  if (now) old.replaceWith(now);
}

function follow() {
  // A node that is away for a while says nothing; the page tells how old it is.
  refresh().catch(() => {}).finally(() => setTimeout(follow, INTERVAL));
}

setTimeout(follow, INTERVAL);
