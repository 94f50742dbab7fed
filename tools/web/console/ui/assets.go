package ui

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"net/http"
	"time"

	"millrace/tools/web/console/assets"
)

// assetURL returns an address that changes with the file's content, so that browsers can keep the file indefinitely.
func assetURL(file string) (string, error) {
	content, err := assets.FS.ReadFile(file)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("/static/%08x/%s", crc32.ChecksumIEEE(content), file), nil
}

func serveAsset(w http.ResponseWriter, r *http.Request) {
	file := r.PathValue("file")
	content, err := assets.FS.ReadFile(file)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	// During an upgrade behind a load balancer, the address may be that of another version's file.
	if url, _ := assetURL(file); url == r.URL.Path {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	http.ServeContent(w, r, file, time.Time{}, bytes.NewReader(content))
}
