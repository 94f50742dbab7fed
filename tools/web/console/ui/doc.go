// Package ui renders the web console: the layout, the style, the components, and the pages that report an error.
//
// A section of the console is a package that embeds its templates ([NewViews]) and exports a list of [Route]. A route's
// handler reads the cluster as its caller ([Request.Client]) and returns a [Response] or an error. [Site] turns the error
// into a page that says what to do next.
//
// The content security policy forbids inline scripts and styles, so a template uses only these:
//
//   - The components in templates/components.html, called as functions: {{badge "ok" "Stable"}}. views.go lists their
//     arguments. A tone is ok, warn, bad, info or neutral.
//   - The formats in format.go: {{count .Lag}}, {{bytes .Size}}.
//   - The classes in ../assets/console.css.
//   - The attributes that ../assets/console.js reads: data-confirm on a form asks before it is sent.
//   - htmx attributes, except those that evaluate code.
//
// A table with search, sorting and paging is written as follows, with a [List] from [Table.Page]:
//
//	<section class="card">
//	  <div class="toolbar">{{search .List "Search topics"}}</div>
//	  <div id="results">
//	    <div class="table"><table>
//	      <thead><tr>{{column .List "topic" "Topic"}}{{column .List "size" "Size" "num"}}</tr></thead>
//	      ...
//	    </table></div>
//	    {{pager .List}}
//	  </div>
//	</section>
package ui
