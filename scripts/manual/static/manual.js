"use strict";
// The search fetches each page that it finds, to show an excerpt. Browsers forbid that for a manual that was opened as a file.
if (window.location.protocol === "file:") DOCUMENTATION_OPTIONS.SHOW_SEARCH_SUMMARY = false;
