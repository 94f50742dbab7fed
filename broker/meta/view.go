package meta

// IsView reports whether t shows the records of another topic. A view has no Partitions of its own, so it has no replicas
// and no elections. Code that describes or reads topics for clients uses the partitions of Image.Source instead.
func (t *Topic) IsView() bool { return t.Config != nil && t.Config.ViewSource != "" }

// Source returns the topic that stores the records of t, which is t itself unless t is a view. t may be nil.
func (im *Image) Source(t *Topic) *Topic {
	if t != nil && t.IsView() {
		if source := im.Topic(t.Config.ViewSource); source != nil { // the controller does not delete a source
			return source
		}
	}
	return t
}

// Views returns all views in name order, in a new slice.
func (im *Image) Views() (views []*Topic) {
	if im.viewCount == 0 {
		return nil
	}
	for _, t := range im.Topics() {
		if t.IsView() {
			views = append(views, t)
		}
	}
	return views
}
